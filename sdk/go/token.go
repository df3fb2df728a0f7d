package tidings

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"sync"
)

// lastGood is the latest usable content of files that other programs replace, perhaps in several steps.
type lastGood[Value any] struct {
	value   Value
	isSet   bool
	warning string
}

// update stores a value that was read without an error. After an error, it returns the previous value if there is one.
func (last *lastGood[Value]) update(value Value, err error) (Value, error) {
	switch {
	case err == nil:
		*last = lastGood[Value]{value: value, isSet: true}
	case !last.isSet:
		return value, &misconfigured{err}
	case last.warning != err.Error():
		last.warning = err.Error()
		slog.Warn("cannot use a changed file; continuing with its previous content", "error", err)
	}
	return last.value, nil
}

// tokenFile is the file in TIDINGS_TOKEN_FILE.
type tokenFile struct {
	lock sync.Mutex
	last lastGood[string]
}

func (client *Client) token() (string, error) {
	if client.Token != "" {
		return client.Token, nil
	}
	path := os.Getenv("TIDINGS_TOKEN_FILE")
	if token := os.Getenv("TIDINGS_TOKEN"); token != "" || path == "" {
		return token, nil
	}
	token, err := readToken(path)
	if err != nil {
		err = fmt.Errorf("TIDINGS_TOKEN_FILE: %w", err)
	}
	client.tokenFile.lock.Lock()
	defer client.tokenFile.lock.Unlock()
	if errors.Is(err, errNoToken) && !client.tokenFile.last.isSet {
		// The agent may need none.
		return "", nil
	}
	return client.tokenFile.last.update(token, err)
}

var errNoToken = errors.New("the file is empty")

func readToken(path string) (string, error) {
	text, err := readText(path)
	if err != nil {
		return "", err
	}
	token := strings.TrimSpace(text)
	if token == "" {
		return "", errNoToken
	}
	if strings.ContainsFunc(token, func(letter rune) bool { return letter <= ' ' || letter > '~' }) {
		return "", fmt.Errorf("%s does not contain a token, which is one word of visible ASCII characters", path)
	}
	return token, nil
}

// readText reads a file in UTF-8, without the byte order mark that some editors add.
func readText(path string) (string, error) {
	content, err := os.ReadFile(path)
	text := string(content)
	if strings.HasPrefix(text, "\xff\xfe") || strings.HasPrefix(text, "\xfe\xff") {
		return "", fmt.Errorf("%s is in UTF-16: save it as UTF-8", path)
	}
	return strings.TrimPrefix(text, "\ufeff"), err
}
