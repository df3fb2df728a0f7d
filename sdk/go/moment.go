package tidings

import (
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// Moment is a time as people type it, in the local time zone: "2h", "today", "14:30", "2026-12-25 14:30". [AtTime] and
// [AtIndex] return others.
type Moment string

// AtTime returns the moment of a time.
func AtTime(when time.Time) Moment { return Moment(when.UTC().Format(time.RFC3339Nano)) }

// AtIndex returns the moment of a frame, for [Client.Diff] and the state.
func AtIndex(index uint64) Moment { return Moment(strconv.FormatUint(index, 10)) }

// setMoments adds the moments that are not empty. The server interprets typed times, so that they mean the same in every
// client. With the parameter now, "2h" is the same time in each request of one question.
func setMoments(query url.Values, moments map[string]Moment) {
	now := time.Now()
	for name, moment := range moments {
		if moment != "" {
			query.Set(name, string(moment))
			query.Set("tz", localZone(now))
			query.Set("now", string(AtTime(now)))
		}
	}
}

// localZone returns the name of time.Local, or its current offset if the system does not reveal the name.
func localZone(now time.Time) string {
	name := time.Local.String()
	if _, isSet := os.LookupEnv("TZ"); name == "Local" && !isSet {
		name = "/etc/localtime"
	}
	if filepath.IsAbs(name) {
		// Without a link into the database of zones, the name is empty.
		target, _ := filepath.EvalSymlinks(name)
		_, name, _ = strings.Cut(target, "/zoneinfo/")
	}
	name = strings.TrimPrefix(strings.TrimPrefix(name, "posix/"), "right/")
	if strings.Contains(name, "/") {
		return name
	}
	return now.Format("-07:00")
}
