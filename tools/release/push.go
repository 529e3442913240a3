// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	ocidigest "github.com/opencontainers/go-digest"
	"github.com/opencontainers/image-spec/specs-go"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	chartv2 "helm.sh/helm/v4/pkg/chart/v2"
	"helm.sh/helm/v4/pkg/chart/v2/loader"
	helmregistry "helm.sh/helm/v4/pkg/registry"
	"oras.land/oras-go/v2"
	"oras.land/oras-go/v2/registry/remote"
	"oras.land/oras-go/v2/registry/remote/errcode"

	"github.com/cilium/networkdriver/install/helm"
)

// files are a chart and its images.
type files struct {
	chart  *chartv2.Chart
	file   string // the absolute path of the chart's archive
	images []image
}

// pushed describes a chart that is in a registry with its images.
type pushed struct {
	*registry
	files
}

func readFiles(ctx context.Context, dir string) (f files, err error) {
	if f.file, f.chart, err = readChart(dir); err == nil {
		f.images, err = readImages(ctx, dir, f.chart.Metadata.AppVersion)
	}
	return f, err
}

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
	files, err := readFiles(ctx, dir)
	if err != nil {
		return err
	}
	r, err := openRegistry(ctx, to)
	if err != nil {
		return err
	}
	p, err := r.pushFiles(ctx, out, files)
	if err != nil {
		return err
	}
	command := fmt.Sprintf("helm upgrade --install network-driver oci://%s --version %s -n kube-system "+
		"--reset-then-reuse-values --set networkDriver.enabled=true --set image.registry=%s",
		p.name(chartRepository), p.chart.Metadata.Version, p.prefix)
	command += p.helmFlags()
	if p.plainHTTP {
		command += " --plain-http"
	}
	p.printVariables(out)
	fmt.Fprintf(out, "\nInstall or upgrade the driver with:\n\n%s\n", command)
	return nil
}

// pushFiles pushes what the registry lacks, because one with immutable tags refuses even the same content again. The
// chart is pushed last, so that it never refers to a missing image.
func (r *registry) pushFiles(ctx context.Context, out io.Writer, f files) (*pushed, error) {
	for _, image := range f.images {
		name := r.name(image.repository) + ":" + f.chart.Metadata.AppVersion
		if err := r.pushImage(ctx, out, name, image.platforms); err != nil {
			return nil, fmt.Errorf("push %s: %w", name, err)
		}
	}
	name := r.name(chartRepository) + ":" + f.chart.Metadata.Version
	if err := r.pushChart(ctx, out, name, f); err != nil {
		return nil, fmt.Errorf("push %s: %w", name, err)
	}
	return &pushed{r, f}, nil
}

// printVariables prints the variables of the manual's Helm commands. They name the chart's file, which unlike the
// reference needs no flags for its version or for a registry without TLS.
func (p *pushed) printVariables(out io.Writer) {
	fmt.Fprintf(out, "\nFor the Helm commands of the manual, set:\n\nexport CHART=%s IMAGE_REGISTRY=%s\n",
		shellQuote(p.file), p.prefix)
	if flags := p.helmFlags(); flags != "" {
		fmt.Fprintf(out, "\nWith this registry, add to those commands:%s\n", flags)
	}
}

func shellQuote(word string) string { return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'" }

// helmFlags returns [registry.helmValues] as flags, each after a space.
func (r *registry) helmFlags() (flags string) {
	values := r.helmValues()
	for _, name := range slices.Sorted(maps.Keys(values)) {
		flags += " --set " + name + "=" + values[name]
	}
	return flags
}

// pushImage pushes the image of each platform, and then an index of them under the name.
func (r *registry) pushImage(ctx context.Context, out io.Writer, name string, platforms []platformImage) error {
	index := ocispec.Index{Versioned: specs.Versioned{SchemaVersion: 2}, MediaType: ocispec.MediaTypeImageIndex}
	for _, p := range platforms {
		index.Manifests = append(index.Manifests, p.manifest)
	}
	data, err := json.Marshal(index)
	if err != nil {
		return err
	}
	repository, err := r.repository(name)
	if err != nil {
		return err
	}
	present := readTag(ctx, repository)
	if bytes.Equal(present, data) {
		fmt.Fprintf(out, "Kept %s  %s\n", name, ocidigest.FromBytes(data))
		return nil
	}
	for _, p := range platforms {
		if err := oras.CopyGraph(ctx, p.archive, repository, p.manifest, oras.DefaultCopyGraphOptions); err != nil {
			return fmt.Errorf("%w%s", err, advice(err))
		}
	}
	if _, err := oras.TagBytes(ctx, repository, index.MediaType, data, repository.Reference.Reference); err != nil {
		return explainTag(err, present)
	}
	fmt.Fprintf(out, "Pushed %s  %s\n", name, ocidigest.FromBytes(data))
	return nil
}

// pushChart compares the archive and not the manifest, because Helm writes the present time into that.
func (r *registry) pushChart(ctx context.Context, out io.Writer, name string, f files) error {
	data, err := os.ReadFile(f.file)
	if err != nil {
		return err
	}
	repository, err := r.repository(strings.ReplaceAll(name, "+", "_")) // Helm spells a version's + this way in tags.
	if err != nil {
		return err
	}
	present := readTag(ctx, repository)
	var manifest ocispec.Manifest
	if json.Unmarshal(present, &manifest) == nil && slices.ContainsFunc(manifest.Layers,
		func(layer ocispec.Descriptor) bool { return layer.Digest == ocidigest.FromBytes(data) }) {
		fmt.Fprintf(out, "Kept %s\n", name)
		return nil
	}
	options := []helmregistry.ClientOption{helmregistry.ClientOptAuthorizer(*r.client)}
	if r.plainHTTP {
		options = append(options, helmregistry.ClientOptPlainHTTP())
	}
	client, err := helmregistry.NewClient(options...)
	if err != nil {
		return err
	}
	if _, err := client.Push(data, name); err != nil {
		return explainTag(err, present)
	}
	fmt.Fprintf(out, "Pushed %s\n", name)
	return nil
}

// readTag returns the manifest of the repository's tag, or nil. After any failure, a push is still worth a try.
func readTag(ctx context.Context, repository *remote.Repository) []byte {
	_, manifest, _ := oras.FetchBytes(ctx, repository, repository.Reference.Reference, oras.DefaultFetchBytesOptions)
	return manifest
}

// explainTag adds the fix to the error of a write to a tag. present is the manifest that the tag has, or nil.
func explainTag(err error, present []byte) error {
	if _, isRefusal := errors.AsType[*errcode.ErrorResponse](err); isRefusal && present != nil {
		return fmt.Errorf("%w; the tag has other content, such as a build with another version of Go. If the "+
			"registry's tags are immutable, delete this one, or choose another with PUSH_VERSION", err)
	}
	return fmt.Errorf("%w%s", err, advice(err))
}
