// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package fleet

import (
	"errors"
	"net/http"
	"sync"

	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apiserver/pkg/endpoints/request"
)

// requests counts the agents' answered requests by verb and resource, such as "get resourceclaims".
type requests struct {
	mu     sync.Mutex // guards byKind
	byKind map[string]int
}

// throttled is the kind of a request that the API server asks to repeat later. Their number depends on its CPUs.
const throttled = "throttled"

func newRequests() *requests { return &requests{byKind: map[string]int{}} }

func (r *requests) count(kind string) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.byKind[kind]
}

// take returns the counts and their sum without the throttled requests, and resets them.
func (r *requests) take() (byKind map[string]int, sum int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	byKind = r.byKind
	r.byKind = map[string]int{}
	for _, n := range byKind {
		sum += n
	}
	return byKind, sum - byKind[throttled]
}

type counted struct {
	next http.RoundTripper
	*requests
}

// RoundTrip implements [http.RoundTripper].
func (c counted) RoundTrip(r *http.Request) (*http.Response, error) {
	parser := request.RequestInfoFactory{
		APIPrefixes: sets.NewString("api", "apis"), GrouplessAPIPrefixes: sets.NewString("api"),
	}
	info, parseErr := parser.NewRequestInfo(r)
	response, err := c.next.RoundTrip(r)
	if err != nil || parseErr != nil {
		return nil, errors.Join(err, parseErr)
	}
	kind := info.Verb + " " + info.Resource
	if response.StatusCode == http.StatusTooManyRequests {
		kind = throttled
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.byKind[kind]++
	return response, nil
}
