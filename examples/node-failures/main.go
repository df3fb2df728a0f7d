// Runs a command for each node that has failed and does not return within a minute, for example to drain it.
//
//	go run . -wait 1m nomad node drain -enable -yes
//
// The name of the node is added to the command. Nodes are the members of the pool (topic Member).
package main

import (
	"context"
	"flag"
	"log"
	"os"
	"os/exec"
	"time"

	tidings "tidings.example/tidings.git/sdk/go"
)

func main() {
	wait := flag.Duration("wait", time.Minute, "how long a node may be away")
	flag.Parse()
	command := flag.Args()
	if len(command) == 0 {
		log.Fatal("name the command to run")
	}

	react := func(node string) {
		log.Printf("%s has failed", node)
		run := exec.Command(command[0], append(command[1:len(command):len(command)], node)...)
		run.Stdout, run.Stderr = os.Stdout, os.Stderr
		if err := run.Run(); err != nil {
			log.Printf("the command for %s failed: %v", node, err)
		}
	}
	away := map[string]*time.Timer{}
	client := &tidings.Client{}
	// From the beginning, so that failures while this program was stopped count. A return cancels them at once.
	members := tidings.Subscription{Topics: []string{"Member"}, From: tidings.After(0)}
	for frame, err := range client.Subscribe(context.Background(), members) {
		if err != nil {
			log.Fatal(err)
		}
		for _, event := range frame.Events {
			if timer := away[event.Key]; timer != nil {
				timer.Stop()
				delete(away, event.Key)
			}
			if event.Type == "MemberFailed" {
				away[event.Key] = time.AfterFunc(*wait, func() { react(event.Key) })
			}
		}
	}
}
