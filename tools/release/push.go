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
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"github.com/distribution/reference"
	"github.com/opencontainers/image-spec/specs-go"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	chartv2 "helm.sh/helm/v4/pkg/chart/v2"
	"helm.sh/helm/v4/pkg/chart/v2/loader"
	"helm.sh/helm/v4/pkg/cli"
	helmregistry "helm.sh/helm/v4/pkg/registry"
	"oras.land/oras-go/v2"
	"oras.land/oras-go/v2/registry/remote"
	"oras.land/oras-go/v2/registry/remote/auth"
	"oras.land/oras-go/v2/registry/remote/credentials"
	"oras.land/oras-go/v2/registry/remote/errcode"
	"oras.land/oras-go/v2/registry/remote/retry"

	"github.com/cilium/networkdriver/install/helm"
)

// registry is a registry and the path in it under which the images and the chart are stored.
type registry struct {
	prefix    string // host/path
	plainHTTP bool
	client    *auth.Client
}

// parseRegistry returns host/path for the value of REGISTRY, and whether that value asks for plain HTTP.
func parseRegistry(value string) (prefix string, plainHTTP bool, err error) {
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

// openRegistry uses the credentials of "helm registry login" and "docker login".
func openRegistry(ctx context.Context, value string) (*registry, error) {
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
	return &registry{prefix, plainHTTP || isLocalWithoutTLS(ctx, host), &auth.Client{
		Client: retry.DefaultClient, Cache: auth.NewCache(),
		Credential: credentials.Credential(credentials.NewStoreWithFallbacks(helmLogins, dockerLogins)),
	}}, nil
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

// pushed describes a chart that is in a registry with its images.
type pushed struct {
	*registry
	chart *chartv2.Chart
	file  string // the absolute path of the chart's archive
}

// chartName is the chart's repository.
func (r *registry) chartName() string { return r.prefix + "/charts/" + helm.Name }

// readChart returns the only chart in dir, and its absolute path.
func readChart(dir string) (string, *chartv2.Chart, error) {
	charts, err := filepath.Glob(filepath.Join(dir, helm.Name+"-*.tgz"))
	if err != nil || len(charts) != 1 {
		return "", nil, fmt.Errorf("%s has %d charts, expected 1: name a directory with the files of one release",
			dir, len(charts))
	}
	chart, err := loader.Load(charts[0])
	if err != nil {
		return "", nil, fmt.Errorf("read %s: %w", charts[0], err)
	}
	file, err := filepath.Abs(charts[0])
	return file, chart, err
}

// push pushes the images and the chart in dir, and prints the command that installs them.
func push(ctx context.Context, out io.Writer, dir, to string) error {
	p, err := pushFiles(ctx, out, dir, to)
	if err != nil {
		return err
	}
	command := fmt.Sprintf("helm upgrade --install network-driver oci://%s --version %s -n kube-system "+
		"--reset-then-reuse-values --set networkDriver.enabled=true --set image.registry=%s",
		p.chartName(), p.chart.Metadata.Version, p.prefix)
	if p.plainHTTP {
		command += " --plain-http"
	}
	p.printVariables(out)
	fmt.Fprintf(out, "\nInstall or upgrade the driver with:\n\n%s\n", command)
	return nil
}

// pushFiles pushes the images and the chart in dir. The chart is pushed last, so that it never refers to a missing
// image.
func pushFiles(ctx context.Context, out io.Writer, dir, to string) (*pushed, error) {
	file, chart, err := readChart(dir)
	if err != nil {
		return nil, err
	}
	images, err := readImages(ctx, dir, chart.Metadata.AppVersion)
	if err != nil {
		return nil, err
	}
	r, err := openRegistry(ctx, to)
	if err != nil {
		return nil, err
	}
	for _, image := range images {
		name := r.prefix + "/" + image.repository + ":" + chart.Metadata.AppVersion
		index, err := r.pushImage(ctx, name, image.platforms)
		if err != nil {
			return nil, fmt.Errorf("push %s: %w%s", name, err, advice(err))
		}
		fmt.Fprintf(out, "Pushed %s  %s\n", name, index.Digest)
	}
	name := r.chartName() + ":" + chart.Metadata.Version
	if err := r.pushChart(file, name); err != nil {
		return nil, fmt.Errorf("push %s: %w%s", name, err, advice(err))
	}
	fmt.Fprintf(out, "Pushed %s\n", name)
	return &pushed{r, chart, file}, nil
}

// printVariables prints the variables of the manual's Helm commands. They name the chart's file, which unlike the
// reference needs no flags for its version or for a registry without TLS.
func (p *pushed) printVariables(out io.Writer) {
	fmt.Fprintf(out, "\nFor the Helm commands of the manual, set:\n\nexport CHART='%s' IMAGE_REGISTRY=%s\n",
		strings.ReplaceAll(p.file, "'", `'\''`), p.prefix)
}

// advice returns the fix for a failed push, if there is a known one.
func advice(err error) string {
	if errors.Is(err, http.ErrSchemeMismatch) {
		return "; start REGISTRY with http:// for a registry without TLS"
	}
	if response, ok := errors.AsType[*errcode.ErrorResponse](err); errors.Is(err, auth.ErrBasicCredentialNotFound) ||
		ok && (response.StatusCode == http.StatusUnauthorized || response.StatusCode == http.StatusForbidden) {
		return `; log in with "helm registry login" or "docker login"`
	}
	return ""
}

// pushImage pushes the image of each platform, and then an index of them under the name.
func (r *registry) pushImage(ctx context.Context, name string, platforms []platformImage) (ocispec.Descriptor, error) {
	repository, err := remote.NewRepository(name)
	if err != nil {
		return ocispec.Descriptor{}, err
	}
	repository.Client, repository.PlainHTTP = r.client, r.plainHTTP
	index := ocispec.Index{Versioned: specs.Versioned{SchemaVersion: 2}, MediaType: ocispec.MediaTypeImageIndex}
	for _, p := range platforms {
		if err := oras.CopyGraph(ctx, p.archive, repository, p.manifest, oras.DefaultCopyGraphOptions); err != nil {
			return ocispec.Descriptor{}, err
		}
		index.Manifests = append(index.Manifests, p.manifest)
	}
	data, err := json.Marshal(index)
	if err != nil {
		return ocispec.Descriptor{}, err
	}
	return oras.TagBytes(ctx, repository, index.MediaType, data, repository.Reference.Reference)
}

func (r *registry) pushChart(file, name string) error {
	data, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	options := []helmregistry.ClientOption{helmregistry.ClientOptAuthorizer(*r.client)}
	if r.plainHTTP {
		options = append(options, helmregistry.ClientOptPlainHTTP())
	}
	client, err := helmregistry.NewClient(options...)
	if err != nil {
		return err
	}
	_, err = client.Push(data, name)
	return err
}
