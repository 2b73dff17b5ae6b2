package client_test

import (
	"context"
	"fmt"
	"log"
	"os"
	"time"

	"muster/api/client"
	v1 "muster/api/v1"
)

// Submit a job, print its output while it runs, and explain how it ended.
func Example() {
	ctx := context.Background()
	c, err := client.New(client.FromEnvironment())
	if err != nil {
		log.Fatal(err)
	}
	submitted, err := c.Submit(ctx, v1.JobSubmission{Script: "#!/bin/sh\npython train.py", GPUsPerNode: new(1), MemoryPerNode: 16 * v1.GiB, TimeLimit: 3600})
	if err != nil {
		log.Fatal(err)
	}
	if err := c.Output(ctx, submitted.ID, os.Stdout, client.OutputOptions{Follow: true}); err != nil {
		log.Print(err) // a job that never started has no output
	}
	why, err := c.Why(ctx, submitted.ID)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(why.State, why.Sentence)
}

// Print each job that ends from now on.
func ExampleClient_Events() {
	c, err := client.New(client.FromEnvironment())
	if err != nil {
		log.Fatal(err)
	}
	filter := v1.EventFilter{Types: []string{v1.EventJobEnded}, Since: v1.Time{Time: time.Now()}}
	for event, err := range c.Events(context.Background(), filter) {
		switch {
		case err != nil:
			log.Fatal(err)
		case event.Type == v1.EventDropped:
			log.Print(event.Message) // list the jobs to catch up
		case !event.Job.Requeuing:
			fmt.Println(event.Job.ID, event.Job.State)
		}
	}
}

// List the nodes that have a health condition.
func ExampleClient_Nodes() {
	c, err := client.New(client.FromEnvironment())
	if err != nil {
		log.Fatal(err)
	}
	for node, err := range c.Nodes(context.Background(), v1.NodeFilter{State: v1.NodeUnhealthy}) {
		if client.Code(err) == v1.CodeDenied {
			log.Fatal("nodes are private on this cluster")
		} else if err != nil {
			log.Fatal(err)
		}
		fmt.Println(node.Name, node.Reason)
	}
}
