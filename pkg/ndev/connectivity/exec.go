// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package connectivity

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/cilium/networkdriver/pkg/k8s/pods/podexec"
	"github.com/cilium/networkdriver/pkg/ndev/connectivity/probe"
)

// execTimeout keeps one hung node from using up the time of the whole test.
const execTimeout = time.Minute

// probe implements [prober]. It uses exec, so the pod opens no port and does not depend on the primary network.
func (s *pods) probe(ctx context.Context, from *port, request probe.Request) (response probe.Response, _ error) {
	argument, err := json.Marshal(request)
	if err != nil {
		return response, err
	}
	ctx, cancel := context.WithTimeout(ctx, execTimeout)
	defer cancel()
	target := podexec.Container{Config: s.config, Kube: s.kube, Namespace: s.Namespace, Pod: from.pod, Name: probeName}
	stdout, err := target.Output(ctx, s.image.command(string(argument)))
	if err != nil {
		return response, err
	}
	if err := json.Unmarshal(stdout, &response); err != nil || len(response.Results) != len(request.Targets) {
		return response, fmt.Errorf("unexpected output %.100q; use the image of the plugin's release", stdout)
	}
	return response, nil
}
