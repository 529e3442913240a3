// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package services

import (
	"time"

	"github.com/cilium/networkdriver/pkg/k8s/networks/serviceaddress"
	"github.com/cilium/networkdriver/pkg/problem"
)

const (
	// maxFailedAdds is after how many failures in a row a pod counts as unable to have the addresses.
	maxFailedAdds = 3
	// failurePause is how long it then leaves them to other pods.
	failurePause = time.Minute
)

// failedAdds turns a lasting failure into an obstacle. A pod that cannot add the addresses would otherwise stay their
// holder, and only the agent's log would show that.
type failedAdds struct {
	pod   serviceaddress.Pod
	count int
	last  error
	at    time.Time
}

// note takes the result of each attempt.
func (f *failedAdds) note(pod serviceaddress.Pod, err error) {
	if err == nil || !f.pod.Is(pod) {
		*f = failedAdds{}
	}
	if err != nil {
		*f = failedAdds{pod: pod, count: f.count + 1, last: err, at: time.Now()}
	}
}

func (f *failedAdds) obstacleFor(pod serviceaddress.Pod) string {
	if !f.pod.Is(pod) || f.count < maxFailedAdds || time.Since(f.at) > failurePause {
		return ""
	}
	return problem.Sprintf("the agent of node %s cannot %v", pod.Node, f.last).
		Fix("ask an administrator to check that node with kubectl ndev status")
}
