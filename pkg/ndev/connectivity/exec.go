// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package connectivity

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/kubernetes/scheme"
	"k8s.io/client-go/tools/remotecommand"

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
	url := s.kube.CoreV1().RESTClient().Get().Namespace(s.Namespace).Resource("pods").Name(from.pod).SubResource("exec").
		VersionedParams(&corev1.PodExecOptions{
			Container: probeName, Command: s.image.command(string(argument)), Stdout: true, Stderr: true,
		}, scheme.ParameterCodec).URL()
	executor, err := remotecommand.NewWebSocketExecutor(s.config, http.MethodGet, url.String())
	if err != nil {
		return response, err
	}
	ctx, cancel := context.WithTimeout(ctx, execTimeout)
	defer cancel()
	var stdout, stderr bytes.Buffer
	switch err := executor.StreamWithContext(ctx, remotecommand.StreamOptions{Stdout: &stdout, Stderr: &stderr}); {
	case ctx.Err() != nil: // the buffers may still be in use
		return response, ctx.Err()
	case err != nil:
		return response, fmt.Errorf("%w %s", err, bytes.TrimSpace(stderr.Bytes()))
	}
	if err := json.Unmarshal(stdout.Bytes(), &response); err != nil || len(response.Results) != len(request.Targets) {
		return response, fmt.Errorf("unexpected output %.100q; use the image of the plugin's release", &stdout)
	}
	return response, nil
}
