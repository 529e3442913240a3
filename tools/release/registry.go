// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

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
	imagename "github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/remote/transport"
)

// registry is a registry and the path in it under which the images and the chart are stored.
type registry struct {
	prefix    string // host/path
	plainHTTP bool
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
	host, _, _ := strings.Cut(prefix, "/")
	r := &registry{prefix: prefix, plainHTTP: plainHTTP || isLocalWithoutTLS(ctx, host), repositories: repositories}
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

// ping fails if no registry answers.
func (r *registry) ping(ctx context.Context) error {
	ref, err := r.reference(r.name(r.repositories[0]))
	if err != nil {
		return err
	}
	if _, err := transport.Ping(ctx, ref.Context().Registry, r.transport(ctx, ref)); err != nil {
		return fmt.Errorf("cannot use the registry %s: %w%s", ref.Context().Registry, err, advice(err))
	}
	return nil
}

// reference parses the name of a repository or an image, which starts with the registry's host.
func (r *registry) reference(name string) (imagename.Reference, error) {
	if r.plainHTTP {
		return imagename.ParseReference(name, imagename.Insecure)
	}
	return imagename.ParseReference(name)
}

func (r *registry) options(ctx context.Context, ref imagename.Reference) []remote.Option {
	return []remote.Option{
		remote.WithContext(ctx), remote.WithAuthFromKeychain(logins{}), remote.WithTransport(r.transport(ctx, ref)),
	}
}

// transport refuses plain HTTP unless the user has asked for it. The library would fall back to it for any private
// address, and send the credentials. The requests end with ctx, which [remote.CheckPushPermission] does not take.
func (r *registry) transport(ctx context.Context, ref imagename.Reference) http.RoundTripper {
	return roundTripper(func(request *http.Request) (*http.Response, error) {
		if !r.plainHTTP && request.URL.Scheme == "http" && request.URL.Host == ref.Context().RegistryStr() {
			return nil, errors.New("not tried without TLS")
		}
		return remote.DefaultTransport.RoundTrip(request.WithContext(ctx))
	})
}

type roundTripper func(*http.Request) (*http.Response, error)

func (f roundTripper) RoundTrip(request *http.Request) (*http.Response, error) { return f(request) }

const logIn = `log in with "helm registry login" or "docker login"`

// advice returns the fix for a failed push, if there is a known one.
func advice(err error) string {
	if errors.Is(err, http.ErrSchemeMismatch) {
		return "; start REGISTRY with http:// for a registry without TLS"
	}
	if response, ok := errors.AsType[*transport.Error](err); ok &&
		(response.StatusCode == http.StatusUnauthorized || response.StatusCode == http.StatusForbidden) {
		return "; " + logIn
	}
	return ""
}
