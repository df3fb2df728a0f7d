// Prints every frame of the timeline as a line of JSON, from the beginning, and continues with new frames.
//
//	TIDINGS_ADDR=http://s1:7480,http://s2:7480 go run ./examples/follow [TOPIC…]
package main

import (
	"context"
	"encoding/json"
	"log"
	"os"

	tidings "tidings.example/tidings.git/sdk/go"
)

func main() {
	lines := json.NewEncoder(os.Stdout)
	client := &tidings.Client{}
	subscription := tidings.Subscription{Topics: os.Args[1:], From: tidings.After(0)}
	for frame, err := range client.Subscribe(context.Background(), subscription) {
		if err != nil {
			log.Fatal(err)
		}
		if err := lines.Encode(frame); err != nil {
			log.Fatal(err)
		}
	}
}
