// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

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
	"github.com/google/go-containerregistry/pkg/v1/types"
	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/tools/cilium"
)

// The base has an index of two architectures, as Cilium's published images do.
func TestLayerOnPublishedImage(t *testing.T) {
	ctx := t.Context()
	mirror := serve(t, emptyRegistry())
	host := serve(t, emptyRegistry())
	require.NoError(t, push(ctx, io.Discard, releaseFiles(t, released.version), mirror))
	r, err := openRepositories(ctx, host, ciliumAgentRepository)
	require.NoError(t, err)
	published := "published.example.com/cilium/agent:" + released.version
	_, err = openBases(ctx, published, mirror, []string{"amd64", "riscv64"})
	require.ErrorContains(t, err, "for riscv64")
	architectures := []string{"amd64", "arm64"}
	images, err := openBases(ctx, published, mirror, architectures)
	require.NoError(t, err)
	onlyAMD64, err := images[0].Digest()
	require.NoError(t, err)
	_, err = openBases(ctx, published+"@"+onlyAMD64.String(), mirror, architectures)
	require.ErrorContains(t, err, "for arm64: the image is only for amd64")
	for i, base := range images {
		program := filepath.Join(t.TempDir(), "program")
		require.NoError(t, os.WriteFile(program, []byte(architectures[i]), 0o600))
		images[i], err = withLayer(base, cilium.Layer{"usr/bin/cilium-agent": program})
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
	var index v1.IndexManifest
	decode("/manifests/new", &index)
	require.Len(t, index.Manifests, 2)
	for _, listed := range index.Manifests {
		var manifest v1.Manifest
		var config v1.ConfigFile
		decode("/manifests/"+listed.Digest.String(), &manifest)
		decode("/blobs/"+manifest.Config.Digest.String(), &config)
		require.Equal(t, listed.Platform.Architecture, config.Architecture)
		require.Equal(t, []types.MediaType{types.DockerManifestList, types.DockerManifestSchema2, types.DockerLayer},
			[]types.MediaType{index.MediaType, manifest.MediaType, manifest.Layers[0].MediaType},
			"the base has Docker's types")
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
