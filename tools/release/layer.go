// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package main

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"

	ocidigest "github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	"oras.land/oras-go/v2"
	"oras.land/oras-go/v2/content"

	"github.com/cilium/networkdriver/tools/cilium"
)

// openBases finds a published image for each architecture. A mirror replaces the registry in the image's name.
func (r *registry) openBases(ctx context.Context, name, mirror string, architectures []string) ([]platformImage, error) {
	from := registry{client: r.client}
	if mirror != "" {
		prefix, plainHTTP, err := parseRegistry(mirror)
		if err != nil {
			return nil, fmt.Errorf("CILIUM_REGISTRY must have the form of REGISTRY: %w", err)
		}
		host, _, _ := strings.Cut(prefix, "/")
		_, path, _ := strings.Cut(name, "/")
		name, from.plainHTTP = prefix+"/"+path, plainHTTP || isLocalWithoutTLS(ctx, host)
	}
	repository, err := from.repository(name)
	if err != nil {
		return nil, err
	}
	var bases []platformImage
	for _, arch := range architectures {
		platform := &ocispec.Platform{OS: "linux", Architecture: arch}
		manifest, err := oras.Resolve(ctx, repository, repository.Reference.Reference,
			oras.ResolveOptions{TargetPlatform: platform})
		if err != nil {
			return nil, fmt.Errorf("read Cilium's image %s for %s: %w; set CILIUM_REGISTRY to a mirror of Cilium's "+
				"images, or IMAGE_ARCHS to the architectures that the image has", name, arch, err)
		}
		manifest.Platform = platform
		bases = append(bases, platformImage{archive: repository, manifest: manifest})
	}
	return bases, nil
}

// withLayer returns the image with one more layer.
func (base platformImage) withLayer(ctx context.Context, files cilium.Layer) (platformImage, error) {
	var manifest ocispec.Manifest
	var config ocispec.Image
	if err := readJSON(ctx, base.archive, base.manifest, &manifest); err != nil {
		return base, fmt.Errorf("read the manifest of Cilium's image: %w", err)
	}
	if err := readJSON(ctx, base.archive, manifest.Config, &config); err != nil {
		return base, fmt.Errorf("read the configuration of Cilium's image: %w", err)
	}
	layer, diffID, err := packLayer(files)
	if err != nil {
		return base, err
	}
	// Some registries refuse a mix of Docker's and OCI's media types. Both describe the same bytes.
	for i, l := range manifest.Layers {
		if l.MediaType == "application/vnd.docker.image.rootfs.diff.tar.gzip" {
			manifest.Layers[i].MediaType = ocispec.MediaTypeImageLayerGzip
		}
	}
	config.RootFS.DiffIDs = append(config.RootFS.DiffIDs, diffID)
	if config.History != nil {
		config.History = append(config.History, ocispec.History{CreatedBy: product})
	}
	store := overlay{ReadOnlyStorage: base.archive, added: map[ocidigest.Digest][]byte{}}
	manifest.MediaType = ocispec.MediaTypeImageManifest
	manifest.Layers = append(manifest.Layers, store.add(ocispec.MediaTypeImageLayerGzip, layer))
	data, err := json.Marshal(config)
	if err != nil {
		return base, err
	}
	manifest.Config = store.add(ocispec.MediaTypeImageConfig, data)
	if data, err = json.Marshal(manifest); err != nil {
		return base, err
	}
	image := platformImage{archive: store, manifest: store.add(manifest.MediaType, data)}
	image.manifest.Platform = base.manifest.Platform
	return image, nil
}

// packLayer returns a compressed layer, and the digest of its uncompressed content. It has no entry for a directory,
// so that the base image's owners and modes stay.
func packLayer(files cilium.Layer) ([]byte, ocidigest.Digest, error) {
	var layer bytes.Buffer
	zip, _ := gzip.NewWriterLevel(&layer, gzip.BestSpeed) // The level is valid.
	digester := ocidigest.Canonical.Digester()
	archive := tar.NewWriter(io.MultiWriter(zip, digester.Hash()))
	for _, name := range slices.Sorted(maps.Keys(files)) {
		data, err := os.ReadFile(files[name])
		if err == nil {
			err = archive.WriteHeader(&tar.Header{Name: name, Mode: 0o755, Size: int64(len(data))})
		}
		if err == nil {
			_, err = archive.Write(data)
		}
		if err != nil {
			return nil, "", fmt.Errorf("add %s to the image: %w", name, err)
		}
	}
	err := errors.Join(archive.Close(), zip.Close())
	return layer.Bytes(), digester.Digest(), err
}

// overlay is a storage with further blobs in memory.
type overlay struct {
	content.ReadOnlyStorage
	added map[ocidigest.Digest][]byte
}

func (o overlay) add(mediaType string, data []byte) ocispec.Descriptor {
	blob := content.NewDescriptorFromBytes(mediaType, data)
	o.added[blob.Digest] = data
	return blob
}

// Fetch implements [content.Fetcher].
func (o overlay) Fetch(ctx context.Context, blob ocispec.Descriptor) (io.ReadCloser, error) {
	if data, ok := o.added[blob.Digest]; ok {
		return io.NopCloser(bytes.NewReader(data)), nil
	}
	return o.ReadOnlyStorage.Fetch(ctx, blob)
}
