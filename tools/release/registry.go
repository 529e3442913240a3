// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"strings"

	"github.com/distribution/reference"
	"helm.sh/helm/v4/pkg/cli"
	"oras.land/oras-go/v2/registry/remote"
	"oras.land/oras-go/v2/registry/remote/auth"
	"oras.land/oras-go/v2/registry/remote/credentials"
	"oras.land/oras-go/v2/registry/remote/errcode"
	"oras.land/oras-go/v2/registry/remote/retry"
)

// registry is a registry and the path in it under which the images and the chart are stored.
type registry struct {
	prefix    string // host/path
	plainHTTP bool
	client    *auth.Client
	// isFlat is true if the registry refuses the usual names of the repositories, and accepts those of one level.
	isFlat bool
	// repositories are the usual names of the repositories to push to.
	repositories []string
}

// parseRegistry returns host/path for the value of REGISTRY, and whether that value asks for plain HTTP.
func parseRegistry(value string) (prefix string, plainHTTP bool, err error) {
	if value == "" {
		return "", false, errors.New("set REGISTRY to a registry's host name and path, such as registry.example.com/network")
	}
	prefix, plainHTTP = strings.CutPrefix(value, "http://")
	prefix = strings.TrimRight(strings.TrimPrefix(strings.TrimPrefix(prefix, "https://"), "oci://"), "/")
	host, _, _ := strings.Cut(prefix, "/")
	// Without this check, a name such as "team" would mean a namespace of a public registry.
	named, err := reference.ParseNormalizedNamed(prefix + "/cilium/image")
	if err != nil || reference.Domain(named) != host {
		return "", false, fmt.Errorf("REGISTRY=%s is not a registry's host name with an optional port and "+
			"lowercase path, such as registry.example.com/network", value)
	}
	return prefix, plainHTTP, nil
}

// openRegistry is [openRepositories] for the driver's own images and chart.
func openRegistry(ctx context.Context, value string) (*registry, error) {
	return openRepositories(ctx, value, agentRepository, operatorRepository, chartRepository)
}

// openRepositories checks that the registry accepts uploads, with the credentials of "helm registry login" and
// "docker login".
func openRepositories(ctx context.Context, value string, repositories ...string) (*registry, error) {
	prefix, plainHTTP, err := parseRegistry(value)
	if err != nil {
		return nil, err
	}
	helmLogins, err := credentials.NewStore(cli.New().RegistryConfig, credentials.StoreOptions{})
	if err != nil {
		return nil, fmt.Errorf("read Helm's registry credentials: %w", err)
	}
	dockerLogins, err := credentials.NewStoreFromDocker(credentials.StoreOptions{})
	if err != nil {
		return nil, fmt.Errorf("read Docker's registry credentials: %w", err)
	}
	host, _, _ := strings.Cut(prefix, "/")
	r := &registry{prefix: prefix, plainHTTP: plainHTTP || isLocalWithoutTLS(ctx, host), client: &auth.Client{
		Client: retry.DefaultClient, Cache: auth.NewCache(),
		Credential: credentials.Credential(credentials.NewStoreWithFallbacks(helmLogins, dockerLogins)),
	}}
	r.repositories = repositories
	if err := r.ping(ctx); err != nil {
		return nil, err
	}
	return r, r.chooseNames(ctx)
}

// isLocalWithoutTLS reports whether the host is on the loopback interface and speaks plain HTTP. Docker and containerd
// accept such a registry without configuration.
func isLocalWithoutTLS(ctx context.Context, host string) bool {
	u := url.URL{Scheme: "https", Host: host, Path: "/v2/"}
	if addr, _ := netip.ParseAddr(u.Hostname()); !addr.IsLoopback() && u.Hostname() != "localhost" {
		return false
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodHead, u.String(), nil)
	if err != nil {
		return false
	}
	response, err := http.DefaultClient.Do(request)
	if err == nil {
		response.Body.Close()
	}
	return errors.Is(err, http.ErrSchemeMismatch)
}

// ping fails if the registry does not answer or refuses the credentials.
func (r *registry) ping(ctx context.Context) error {
	host, _, _ := strings.Cut(r.prefix, "/")
	server, err := remote.NewRegistry(host)
	if err != nil {
		return err
	}
	server.Client, server.PlainHTTP = r.client, r.plainHTTP
	if err := server.Ping(ctx); err != nil {
		return fmt.Errorf("cannot use the registry %s: %w%s", host, err, advice(err))
	}
	return nil
}

// repository returns a client for a repository or a tag, which name has with the registry's host.
func (r *registry) repository(name string) (*remote.Repository, error) {
	repository, err := remote.NewRepository(name)
	if err == nil {
		repository.Client, repository.PlainHTTP = r.client, r.plainHTTP
	}
	return repository, err
}

const logIn = `log in with "helm registry login" or "docker login"`

// advice returns the fix for a failed push, if there is a known one.
func advice(err error) string {
	if errors.Is(err, http.ErrSchemeMismatch) {
		return "; start REGISTRY with http:// for a registry without TLS"
	}
	if response, ok := errors.AsType[*errcode.ErrorResponse](err); errors.Is(err, auth.ErrBasicCredentialNotFound) ||
		ok && (response.StatusCode == http.StatusUnauthorized || response.StatusCode == http.StatusForbidden) {
		return "; " + logIn
	}
	return ""
}
