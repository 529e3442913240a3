// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package podnet

import (
	"context"
	"time"

	"github.com/cilium/networkdriver/pkg/concurrency/panics"
)

const (
	// readHeadStart is how long a read runs alone. Most end sooner, so a scan needs few threads.
	readHeadStart = 10 * time.Millisecond
	// readPatience is how long a scan waits for all slower reads together.
	readPatience = 2 * time.Second
	// restFactor limits each link of a pod to a fifth of one CPU, as readPatience does for the quicker reads.
	restFactor = 4
)

// podReads runs the reads of a periodic scan so that no pod holds up the others. A pod decides how long a read takes,
// because the kernel walks all of its routes even for a filtered dump. The zero value is ready to use, and is not safe
// for concurrent use.
type podReads[T any] struct {
	// late has the reads that outlasted the previous scan.
	late map[linkInPod]chan timed[T]
	// resting has the time of the next read of each link whose read was late.
	resting map[linkInPod]time.Time
}

type timed[T any] struct {
	value      T
	began, end time.Time
}

// run returns the results of the reads that end in time. A late read continues, and stands for its link's next one.
// The link then rests.
func (r *podReads[T]) run(reads map[linkInPod]func() T) map[linkInPod]T {
	results, late, resting := map[linkInPod]T{}, map[linkInPod]chan timed[T]{}, map[linkInPod]time.Time{}
	collect := func(link linkInPod, read timed[T]) {
		results[link] = read.value
		if took := read.end.Sub(read.began); took > readPatience {
			resting[link] = read.end.Add(restFactor * took)
		}
	}
	for link, read := range reads {
		if until := r.resting[link]; time.Now().Before(until) {
			resting[link] = until
			continue
		}
		result := r.late[link]
		if result == nil {
			result = make(chan timed[T], 1)
			go panics.Guard(func(began time.Time) { result <- timed[T]{read(), began, time.Now()} })(time.Now())
		}
		select {
		case value := <-result:
			collect(link, value)
		case <-time.After(readHeadStart):
			late[link] = result
		}
	}
	patience, cancel := context.WithTimeout(context.Background(), readPatience)
	defer cancel()
	for link, result := range late {
		select {
		case value := <-result:
			result <- value
		case <-patience.Done():
		}
		if len(result) > 0 { // Once patience has ended, the select can pass over a result.
			collect(link, <-result)
			delete(late, link)
		}
	}
	r.late, r.resting = late, resting
	return results
}
