// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package diagnosis

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/transport"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/clusterdevices/diagnosis"
	"github.com/cilium/networkdriver/pkg/clusterdevices/reader"
	"github.com/cilium/networkdriver/pkg/ndev/networkreport"
	"github.com/cilium/networkdriver/pkg/ndev/status"
	"github.com/cilium/networkdriver/pkg/problem/problemtest"
)

// severities has the kinds that a row may have. The severities alone decide the exit status.
var severities = map[diagnosis.Kind]status.Severity{
	diagnosis.Fault: status.Error, diagnosis.Mistake: status.Mistake, diagnosis.Outdated: status.Warning,
}

// checkVerdict checks that the row's kind rests neither on the agent's words nor on an event that has expired.
func (s *scenario) checkVerdict() {
	if *released != "" { // That agent gives some refusals no reason.
		return
	}
	if s.Cause != "" {
		d, err := diagnosis.Diagnose(s.t.Context(), s.reworded, s.name, "app", "")
		require.NoError(s.t, err)
		require.NotEmpty(s.t, d.Missing, "in other words")
		require.Equal(s.t, s.Kind, d.Missing[0].Kind, "in other words: %+v", d.Missing[0])
	}
	require.NoError(s.t, s.kube.CoreV1().Events(s.name).
		DeleteCollection(s.t.Context(), metav1.DeleteOptions{}, metav1.ListOptions{}))
	if s.Cause == "" || s.IsNoFault {
		require.Empty(s.t, s.settledProblems(s.t, s.reworded))
		return
	}
	require.NotEmpty(s.t, s.settledProblems(s.t, s.withoutEvents), "Without its events, the pod counts as well.")
	if s.IsSlowToRepeat {
		return
	}
	// Only a failed attempt to start the pod has its cause in an event, and the next attempt sends that again.
	require.EventuallyWithT(s.t, func(c *assert.CollectT) {
		problems := s.settledProblems(c, s.viewer)
		require.Equal(c, severities[s.Kind], s.requireAdvice(c, problems).Severity, "without the former events")
		require.Equal(c, severitiesOf(problems), severitiesOf(s.settledProblems(c, s.reworded)), "in other words")
	}, patience, 2*time.Second)
}

// settledProblems returns what the status will say about the pod once it no longer counts as new.
func (s *scenario) settledProblems(t require.TestingT, read *reader.Reader) []*status.Problem {
	found, err := status.Read(s.t.Context(), read, networkreport.Scope{Namespace: s.name}, time.Now().Add(time.Hour))
	require.NoError(t, err)
	isOfOthers := func(p *status.Problem) bool { return !slices.Contains(p.Pods, s.name+"/app") }
	return slices.DeleteFunc(found.Problems, isOfOthers)
}

func severitiesOf(problems []*status.Problem) (all []status.Severity) {
	for _, p := range problems {
		all = append(all, p.Severity)
	}
	return all
}

// connectViewer returns a viewer's reader, whose requests pass through wrap unless that is nil.
func connectViewer(t *testing.T, admin *rest.Config, wrap transport.WrapperFunc) *reader.Reader {
	config := rest.CopyConfig(admin)
	config.Impersonate.UserName = "viewer"
	config.Wrap(wrap)
	read, err := reader.Connect(config, ndev)
	require.NoError(t, err)
	return read
}

// hidingEvents makes each list of events empty. A deleted event is no substitute, because kubelet may have repeated it.
type hidingEvents struct{ next http.RoundTripper }

func (h hidingEvents) RoundTrip(request *http.Request) (*http.Response, error) {
	if strings.HasSuffix(request.URL.Path, "/events") {
		request = request.Clone(request.Context())
		request.URL.RawQuery += "&labelSelector=no-event-has-this-label"
	}
	return h.next.RoundTrip(request)
}

// rewording changes the words of every message of the agent in the API server's answers.
type rewording struct{ next http.RoundTripper }

// agentsPart matches the agent's message in one of kubelet, the runtime or the agent itself.
var agentsPart = regexp.MustCompile(`(?s)\breason [A-Z]\w+: .*`)

func (r rewording) RoundTrip(request *http.Request) (*http.Response, error) {
	request = request.Clone(request.Context())
	isBinary := func(mediaType string) bool { return strings.Contains(mediaType, "protobuf") }
	accepted := slices.DeleteFunc(strings.Split(request.Header.Get("Accept"), ","), isBinary)
	request.Header.Set("Accept", strings.Join(accepted, ","))
	response, err := r.next.RoundTrip(request)
	if err != nil || response.StatusCode != http.StatusOK {
		return response, err
	}
	defer response.Body.Close()
	var body any
	decoder := json.NewDecoder(response.Body)
	decoder.UseNumber()
	if err := decoder.Decode(&body); err != nil {
		return nil, err
	}
	reword := func(message string) string { return agentsPart.ReplaceAllStringFunc(message, problemtest.Reword) }
	if path := request.URL.Path; strings.Contains(path, "/resourceclaims") ||
		strings.Contains(path, v2alpha1.NodeConfigResource) {
		reword = problemtest.Reword
	}
	problemtest.RewordAll(body, reword)
	data, err := json.Marshal(body)
	changed := *response
	changed.Body = io.NopCloser(bytes.NewReader(data))
	changed.ContentLength = int64(len(data))
	return &changed, err
}
