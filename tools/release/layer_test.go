// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package main

import (
	"archive/tar"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/tools/cilium"
)

// The base has an index of two architectures, as Cilium's published images do.
func TestLayerOnPublishedImage(t *testing.T) {
	ctx, mirror, host := t.Context(), serve(t, emptyRegistry()), serve(t, emptyRegistry())
	require.NoError(t, push(ctx, io.Discard, releaseFiles(t, released.version), mirror))
	r, err := openRepositories(ctx, host, ciliumAgentRepository)
	require.NoError(t, err)
	published := "published.example.com/cilium/agent:" + released.version
	_, err = r.openBases(ctx, published, mirror, []string{"amd64", "riscv64"})
	require.ErrorContains(t, err, "for riscv64")
	images, err := r.openBases(ctx, published, mirror, []string{"amd64", "arm64"})
	require.NoError(t, err)
	for i, base := range images {
		program := filepath.Join(t.TempDir(), "program")
		require.NoError(t, os.WriteFile(program, []byte(base.manifest.Platform.Architecture), 0o600))
		images[i], err = base.withLayer(ctx, cilium.Layer{"usr/bin/cilium-agent": program})
		require.NoError(t, err)
	}
	require.NoError(t, r.pushImage(ctx, io.Discard, r.name(ciliumAgentRepository)+":new", images))

	get := func(path string) (io.ReadCloser, error) {
		response, err := http.Get("http://" + host + "/v2/" + ciliumAgentRepository + path)
		require.NoError(t, err)
		require.Equal(t, http.StatusOK, response.StatusCode, path)
		t.Cleanup(func() { response.Body.Close() })
		return response.Body, nil
	}
	decode := func(path string, into any) {
		body, _ := get(path)
		require.NoError(t, json.NewDecoder(body).Decode(into))
	}
	var index ocispec.Index
	decode("/manifests/new", &index)
	require.Len(t, index.Manifests, 2)
	for _, listed := range index.Manifests {
		var manifest ocispec.Manifest
		var config v1.ConfigFile
		decode("/manifests/"+listed.Digest.String(), &manifest)
		decode("/blobs/"+manifest.Config.Digest.String(), &config)
		require.Equal(t, listed.Platform.Architecture, config.Architecture)
		layer, err := tarball.LayerFromOpener(func() (io.ReadCloser, error) {
			return get("/blobs/" + manifest.Layers[0].Digest.String())
		})
		require.NoError(t, err)
		diffID, err := layer.DiffID()
		require.NoError(t, err)
		require.Equal(t, []v1.Hash{diffID}, config.RootFS.DiffIDs)
		files, err := layer.Uncompressed()
		require.NoError(t, err)
		archive := tar.NewReader(files)
		header, err := archive.Next()
		require.NoError(t, err)
		require.Equal(t, "usr/bin/cilium-agent -rwxr-xr-x", header.Name+" "+header.FileInfo().Mode().String())
		program, err := io.ReadAll(archive)
		require.NoError(t, err)
		require.Equal(t, config.Architecture, string(program))
	}
}
