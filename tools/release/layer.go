// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package main

import (
	"archive/tar"
	"bytes"
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"

	"github.com/cilium/networkdriver/tools/cilium"
)

// openBases finds a published image for each architecture. A mirror replaces the registry in the image's name.
func openBases(ctx context.Context, name, mirror string, architectures []string) ([]v1.Image, error) {
	var from registry
	if mirror != "" {
		prefix, plainHTTP, err := parseRegistry(mirror)
		if err != nil {
			return nil, fmt.Errorf("CILIUM_REGISTRY must have the form of REGISTRY: %w", err)
		}
		host, _, _ := strings.Cut(prefix, "/")
		_, path, _ := strings.Cut(name, "/")
		name = prefix + "/" + path
		from.plainHTTP = plainHTTP || isLocalWithoutTLS(ctx, host)
	}
	var bases []v1.Image
	for _, arch := range architectures {
		base, err := from.pull(ctx, name, v1.Platform{OS: "linux", Architecture: arch})
		if err != nil {
			return nil, fmt.Errorf("read Cilium's image %s for %s: %w; set CILIUM_REGISTRY to a mirror of Cilium's "+
				"images, or IMAGE_ARCHS to the architectures that the image has", name, arch, err)
		}
		bases = append(bases, base)
	}
	return bases, nil
}

func (r *registry) pull(ctx context.Context, name string, platform v1.Platform) (v1.Image, error) {
	ref, err := r.reference(name)
	if err != nil {
		return nil, err
	}
	image, err := remote.Image(ref, append(r.options(ctx, ref), remote.WithPlatform(platform))...)
	if err != nil {
		return nil, err
	}
	// The library compares the platform only if the name refers to an index.
	config, err := image.ConfigFile()
	if err == nil && config.Architecture != platform.Architecture {
		err = fmt.Errorf("the image is only for %s", config.Architecture)
	}
	return image, err
}

// withLayer returns the image with one more layer. That layer has no entry for a directory, so that the base image's
// owners and modes stay.
func withLayer(base v1.Image, files cilium.Layer) (v1.Image, error) {
	var packed bytes.Buffer
	archive := tar.NewWriter(&packed)
	for _, name := range slices.Sorted(maps.Keys(files)) {
		data, err := os.ReadFile(files[name])
		if err == nil {
			err = archive.WriteHeader(&tar.Header{Name: name, Mode: 0o755, Size: int64(len(data))})
		}
		if err == nil {
			_, err = archive.Write(data)
		}
		if err != nil {
			return nil, fmt.Errorf("add %s to the image: %w", name, err)
		}
	}
	if err := archive.Close(); err != nil {
		return nil, err
	}
	layer, err := tarball.LayerFromOpener(func() (io.ReadCloser, error) {
		return io.NopCloser(bytes.NewReader(packed.Bytes())), nil
	}, tarball.WithMediaType(mediaTypeLike(base, types.DockerLayer, types.OCILayer)))
	if err != nil {
		return nil, err
	}
	return mutate.Append(base, mutate.Addendum{Layer: layer, History: v1.History{CreatedBy: product}})
}

// mediaTypeLike returns the media type that suits an image, because some registries refuse a mix of Docker's and OCI's.
func mediaTypeLike(image v1.Image, docker, oci types.MediaType) types.MediaType {
	if own, _ := image.MediaType(); own == types.DockerManifestSchema2 {
		return docker
	}
	return oci
}
