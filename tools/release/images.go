// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package main

import (
	"archive/tar"
	"crypto/sha256"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"slices"

	"github.com/distribution/reference"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/partial"
	"github.com/google/go-containerregistry/pkg/v1/static"
	"github.com/google/go-containerregistry/pkg/v1/types"
)

// imageNameAnnotation holds an image's fully qualified name in the index of its archive.
const imageNameAnnotation = "io.containerd.image.name"

// image is one image, built for several platforms.
type image struct {
	repository string // without the registry
	platforms  []v1.Image
}

// readImages opens the image archives in dir, which must all have the tag.
func readImages(dir, tag string) ([]image, error) {
	files, err := filepath.Glob(filepath.Join(dir, "*.tar"))
	if err != nil || len(files) == 0 {
		return nil, fmt.Errorf("%s has no images: name a directory with the files of one release", dir)
	}
	var images []image
	for _, file := range files {
		name, p, err := readImage(file)
		if err != nil {
			return nil, fmt.Errorf("read image %s: %w", file, err)
		}
		if name.Tag() != tag {
			return nil, fmt.Errorf("image %s has the tag %s, but the chart needs %s", file, name.Tag(), tag)
		}
		i := slices.IndexFunc(images, func(i image) bool { return i.repository == reference.Path(name) })
		if i < 0 {
			i = len(images)
			images = append(images, image{repository: reference.Path(name)})
		}
		images[i].platforms = append(images[i].platforms, p)
	}
	return images, nil
}

func readImage(file string) (reference.NamedTagged, v1.Image, error) {
	listed, name, err := imageIn(file)
	if err != nil {
		return nil, nil, err
	}
	image, err := partial.CompressedToImage(archivedImage{file, listed})
	if err == nil {
		_, err = image.ConfigFile() // A damaged archive should fail before anything is pushed.
	}
	return name, image, err
}

// archivedImage is a [partial.CompressedImageCore] in a tar file with an OCI layout. The library's own reader of tar
// files writes a new manifest, which would change the digest that a release has published.
type archivedImage struct {
	file   string
	listed v1.Descriptor
}

func (a archivedImage) MediaType() (types.MediaType, error) { return a.listed.MediaType, nil }

func (a archivedImage) RawManifest() ([]byte, error) { return a.blob(a.listed.Digest) }

func (a archivedImage) RawConfigFile() ([]byte, error) {
	manifest, err := partial.Manifest(a)
	if err != nil {
		return nil, err
	}
	return a.blob(manifest.Config.Digest)
}

func (a archivedImage) LayerByDigest(digest v1.Hash) (partial.CompressedLayer, error) {
	data, err := a.blob(digest)
	return static.NewLayer(data, types.OCILayer), err
}

func (a archivedImage) blob(digest v1.Hash) ([]byte, error) {
	data, err := readEntry(a.file, path.Join("blobs", digest.Algorithm, digest.Hex))
	if err == nil && fmt.Sprintf("%x", sha256.Sum256(data)) != digest.Hex {
		return nil, fmt.Errorf("the blob %s in %s is damaged: build or download that file again", digest, a.file)
	}
	return data, err
}

// readEntry returns the content of one file in a tar file.
func readEntry(file, name string) ([]byte, error) {
	f, err := os.Open(file)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	for in := tar.NewReader(f); ; {
		h, err := in.Next()
		if err != nil {
			return nil, fmt.Errorf("find %s: %w", name, err)
		}
		if path.Clean(h.Name) == name {
			return io.ReadAll(in)
		}
	}
}
