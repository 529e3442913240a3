// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package drift

import (
	"context"
	"maps"
	"time"

	"github.com/cilium/networkdriver/pkg/concurrency/panics"
)

const (
	// readHeadStart is how long a pod's reads run alone. Most end sooner, so a scan needs few threads.
	readHeadStart = 10 * time.Millisecond
	// readBudget is the time after which a scan begins no further read in a pod. The pod's other links follow in later
	// scans, so that their number does not multiply the cost of a crowded pod.
	readBudget = 500 * time.Millisecond
	// readTimeout is how long a scan waits for all slower pods together.
	readTimeout = 2 * time.Second
	// restFactor limits each pod to a fifth of one CPU, as readTimeout does for the quicker reads.
	restFactor = 4
)

// podReads runs the reads of a periodic scan so that no pod holds up the others. A pod decides how long a read takes,
// because the kernel walks all of its routes even for a filtered dump. The zero value is ready to use, and is not safe
// for concurrent use. Its maps are keyed by the path of the pod's network namespace.
type podReads[T any] struct {
	// late has the reads that outlasted the previous scan.
	late map[string]chan timed[T]
	// resting has the time of the next read of each pod whose reads were late.
	resting map[string]time.Time
}

type timed[T any] struct {
	values     map[linkInPod]T
	began, end time.Time
}

// run returns the results of the reads that end in time. A pod's late reads continue, and stand for its next ones. The
// pod then rests.
func (r *podReads[T]) run(reads map[linkInPod]func() T) map[linkInPod]T {
	pods := map[string][]linkInPod{}
	for link := range reads { // The order is random, so each link of a slow pod gets its turn.
		pods[link.netns] = append(pods[link.netns], link)
	}
	readPod := func(pod string) timed[T] {
		read := timed[T]{values: map[linkInPod]T{}, began: time.Now()}
		for _, link := range pods[pod] {
			read.values[link] = reads[link]()
			if time.Since(read.began) > readBudget {
				break
			}
		}
		read.end = time.Now()
		return read
	}
	results := map[linkInPod]T{}
	late := map[string]chan timed[T]{}
	resting := map[string]time.Time{}
	collect := func(pod string, read timed[T]) {
		maps.Copy(results, read.values)
		if took := read.end.Sub(read.began); took > readTimeout {
			resting[pod] = read.end.Add(restFactor * took)
		}
	}
	for pod := range pods {
		if until := r.resting[pod]; time.Now().Before(until) {
			resting[pod] = until
			continue
		}
		result := r.late[pod]
		if result == nil {
			result = make(chan timed[T], 1)
			go panics.Guard(func(pod string) { result <- readPod(pod) })(pod)
		}
		select {
		case value := <-result:
			collect(pod, value)
		case <-time.After(readHeadStart):
			late[pod] = result
		}
	}
	maxWait, cancel := context.WithTimeout(context.Background(), readTimeout)
	defer cancel()
	for pod, result := range late {
		select {
		case value := <-result:
			result <- value
		case <-maxWait.Done():
		}
		if len(result) > 0 { // Once maxWait has ended, the select can pass over a result.
			collect(pod, <-result)
			delete(late, pod)
		}
	}
	r.late = late
	r.resting = resting
	// A late result can be of a link that has left since.
	maps.DeleteFunc(results, func(link linkInPod, _ T) bool { return reads[link] == nil })
	return results
}
