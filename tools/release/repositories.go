// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/remote/transport"

	"github.com/cilium/networkdriver/install/helm"
)

// The usual names of the repositories, below REGISTRY. The chart has those of the images as its defaults.
const (
	agentRepository    = "cilium/network-driver-agent"
	operatorRepository = "cilium/network-driver-operator"
	chartRepository    = "charts/" + helm.Name
)

// path returns the name of a repository below REGISTRY. Helm requires that a chart's repository ends with its name.
func (r *registry) path(usual string) string {
	if !r.isFlat {
		return usual
	}
	return strings.ReplaceAll(strings.TrimPrefix(usual, "charts/"), "/", "-")
}

func (r *registry) name(usual string) string { return r.prefix + "/" + r.path(usual) }

func (r *registry) names() (names []string) {
	for _, usual := range r.repositories {
		names = append(names, r.name(usual))
	}
	return names
}

// helmValues returns the values that the chart needs beside image.registry.
func (r *registry) helmValues() map[string]string {
	if !r.isFlat {
		return nil
	}
	return map[string]string{
		"agent.image.repository": r.path(agentRepository), "operator.image.repository": r.path(operatorRepository),
	}
}

// chooseNames keeps the usual names unless the registry refuses them. Registries do not say why they refuse: Docker
// Hub answers a third level as it answers a wrong password.
func (r *registry) chooseNames(ctx context.Context) error {
	var first, missing error
	for _, r.isFlat = range []bool{false, true} {
		err := r.tryUploads(ctx)
		response, isAnswer := errors.AsType[*transport.Error](err)
		switch {
		case err == nil:
			return nil
		case !isAnswer || response.StatusCode >= 500 || response.StatusCode == http.StatusTooManyRequests:
			return fmt.Errorf("%w%s", err, advice(err)) // An outage must not change the names of the images.
		case response.StatusCode == http.StatusNotFound && missing == nil:
			missing = fmt.Errorf("%w; the registry does not create repositories, so create these: %s", err,
				strings.Join(r.names(), ", "))
		case first == nil:
			first = fmt.Errorf("%w; %s as a user who may push to %s. If the registry allows only two levels, give "+
				"REGISTRY one, as in HOST/USER", err, logIn, strings.Join(r.names(), ", "))
		}
	}
	if missing != nil {
		return missing
	}
	return first
}

// tryUploads starts an upload to each repository and cancels it, so it stores nothing.
func (r *registry) tryUploads(ctx context.Context) error {
	whenBusy := transport.WithRetryStatusCodes(http.StatusTooManyRequests, http.StatusServiceUnavailable)
	for _, name := range r.names() {
		ref, err := r.reference(name)
		if err == nil {
			err = remote.CheckPushPermission(ref, logins{}, transport.NewRetry(r.transport(ctx, ref), whenBusy))
		}
		if err != nil {
			return fmt.Errorf("cannot push to %s: %w", name, err)
		}
	}
	return nil
}
