// The Go library, for the tests that all clients share: see ../README.md. With the verb publish-briefly, each call has a
// short deadline, and the program repeats it.
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"os"
	"time"

	"tidings"
)

func main() {
	verb, topic := os.Args[1], os.Args[2]
	client := &tidings.Client{}
	switch verb {
	case "follow":
		follow(client, tidings.Subscription{Topics: []string{topic}, From: tidings.After(0)})
	case "follow-new":
		follow(client, tidings.Subscription{Topics: []string{topic}})
	}
	for keys := bufio.NewScanner(os.Stdin); keys.Scan(); {
		var err error
		event := tidings.Event{Topic: topic, Type: "Told", Key: keys.Text()}
		switch verb {
		case "publish":
			_, err = client.Publish(context.Background(), event)
		case "publish-briefly":
			err = publishBriefly(client, event)
		case "emit":
			_, err = tidings.Emit(context.Background(), event)
		}
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(event.Key)
	}
}

func publishBriefly(client *tidings.Client, event tidings.Event) error {
	event.ID = event.Topic + event.Key
	for {
		ctx, cancel := context.WithTimeout(context.Background(), 900*time.Millisecond)
		_, err := client.Publish(ctx, event)
		cancel()
		if !errors.Is(err, context.DeadlineExceeded) {
			return err
		}
	}
}

func follow(client *tidings.Client, subscription tidings.Subscription) {
	for frame, err := range client.Subscribe(context.Background(), subscription) {
		if err == nil {
			err = json.NewEncoder(os.Stdout).Encode(frame)
		}
		if err != nil {
			log.Fatal(err)
		}
	}
}
