// Command sweep submits a job for each line of its input, eight at a time, and exits once the given number have ended.
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"os"
	"strconv"
	"sync"

	"muster/api/client"
	v1 "muster/api/v1"
)

func main() {
	ctx := context.Background()
	left := must(strconv.Atoi(os.Args[1]))
	c := must(client.New(client.FromEnvironment()))
	submission := v1.JobSubmission{Script: "#!/bin/sh\necho $SLURM_JOB_ID >> ran", WorkingDirectory: must(os.Getwd())}
	var submitters sync.WaitGroup
	submitters.Add(left)
	go func() {
		slots := make(chan struct{}, 8)
		for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
			slots <- struct{}{}
			go func() {
				defer submitters.Done()
				fmt.Println("submitted", must(c.Submit(ctx, submission)).ID)
				<-slots
			}()
		}
	}()
	for event, err := range c.Events(ctx, v1.EventFilter{Types: []string{v1.EventJobEnded}}) {
		job := must(event, err).Job
		fmt.Println(job.State, job.ID)
		if left--; left == 0 {
			break
		}
	}
	submitters.Wait()
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
