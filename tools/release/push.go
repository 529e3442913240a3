// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package main

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/types"
	chartv2 "helm.sh/helm/v4/pkg/chart/v2"
	"helm.sh/helm/v4/pkg/chart/v2/loader"
	"helm.sh/helm/v4/pkg/cli"
	helmregistry "helm.sh/helm/v4/pkg/registry"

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

func readFiles(dir string) (f files, err error) {
	f.file, f.chart, err = readChart(dir)
	if err == nil {
		f.images, err = readImages(dir, f.chart.Metadata.AppVersion)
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
	files, err := readFiles(dir)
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
func (r *registry) pushImage(ctx context.Context, out io.Writer, name string, platforms []v1.Image) error {
	mediaType := mediaTypeLike(platforms[0], types.DockerManifestList, types.OCIImageIndex)
	index := mutate.IndexMediaType(empty.Index, mediaType)
	for _, image := range platforms {
		config, err := image.ConfigFile()
		if err != nil {
			return err
		}
		index = mutate.AppendManifests(index,
			mutate.IndexAddendum{Add: image, Descriptor: v1.Descriptor{Platform: config.Platform()}})
	}
	digest, err := index.Digest()
	if err != nil {
		return err
	}
	ref, err := r.reference(name)
	if err != nil {
		return err
	}
	present, _ := remote.Get(ref, r.options(ctx, ref)...) // After any failure, a push is still worth a try.
	if present != nil && present.Digest == digest {
		fmt.Fprintf(out, "Kept %s  %s\n", name, digest)
		return nil
	}
	if err := remote.WriteIndex(ref, index, r.options(ctx, ref)...); err != nil {
		return explainTag(err, present)
	}
	fmt.Fprintf(out, "Pushed %s  %s\n", name, digest)
	return nil
}

// pushChart compares the archive and not the manifest, because Helm writes the present time into that.
func (r *registry) pushChart(ctx context.Context, out io.Writer, name string, f files) error {
	data, err := os.ReadFile(f.file)
	if err != nil {
		return err
	}
	ref, err := r.reference(strings.ReplaceAll(name, "+", "_")) // Helm spells a version's + this way in tags.
	if err != nil {
		return err
	}
	present, _ := remote.Get(ref, r.options(ctx, ref)...) // After any failure, a push is still worth a try.
	if present != nil && bytes.Contains(present.Manifest, fmt.Appendf(nil, `"sha256:%x"`, sha256.Sum256(data))) {
		fmt.Fprintf(out, "Kept %s\n", name)
		return nil
	}
	options := []helmregistry.ClientOption{helmregistry.ClientOptCredentialsFile(cli.New().RegistryConfig)}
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

// explainTag adds the fix to the error of a write to a tag. present is the manifest that the tag has, or nil.
func explainTag(err error, present *remote.Descriptor) error {
	if _, isOutage := errors.AsType[*url.Error](err); !isOutage && present != nil {
		return fmt.Errorf("%w; the tag has other content, such as a build with another version of Go. If the "+
			"registry's tags are immutable, delete this one, or choose another with PUSH_VERSION", err)
	}
	return fmt.Errorf("%w%s", err, advice(err))
}
