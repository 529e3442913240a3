// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"

	"oras.land/oras-go/v2/registry/remote/auth"
	"oras.land/oras-go/v2/registry/remote/errcode"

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
		response, isAnswer := errors.AsType[*errcode.ErrorResponse](err)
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

func (r *registry) tryUploads(ctx context.Context) error {
	for _, name := range r.names() {
		if err := r.tryUpload(ctx, name); err != nil {
			return fmt.Errorf("cannot push to %s: %w", name, err)
		}
	}
	return nil
}

// tryUpload starts an upload and cancels it, so it stores nothing.
func (r *registry) tryUpload(ctx context.Context, name string) error {
	repository, err := r.repository(name)
	if err != nil {
		return err
	}
	ref := repository.Reference
	ctx = auth.AppendRepositoryScope(ctx, ref, auth.ActionPull, auth.ActionPush)
	uploads := &url.URL{Scheme: "https", Host: ref.Host(), Path: "/v2/" + ref.Repository + "/blobs/uploads/"}
	if r.plainHTTP {
		uploads.Scheme = "http"
	}
	response, err := r.send(ctx, http.MethodPost, uploads)
	if err != nil {
		return err
	}
	if upload, err := response.Location(); err == nil && upload.Host == uploads.Host {
		_, _ = r.send(ctx, http.MethodDelete, upload) // A registry that cannot cancel an upload lets it expire.
	}
	return nil
}

// send makes a request without a body, and returns an answer other than success as an error.
func (r *registry) send(ctx context.Context, method string, to *url.URL) (*http.Response, error) {
	request, err := http.NewRequestWithContext(ctx, method, to.String(), nil)
	if err != nil {
		return nil, err
	}
	response, err := r.client.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode < http.StatusMultipleChoices {
		return response, nil
	}
	refusal := &errcode.ErrorResponse{Method: method, URL: to, StatusCode: response.StatusCode}
	var body struct{ Errors errcode.Errors }
	if json.NewDecoder(io.LimitReader(response.Body, 8<<10)).Decode(&body) == nil {
		refusal.Errors = body.Errors
	}
	return nil, refusal
}
