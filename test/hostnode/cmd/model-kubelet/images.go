// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	goruntime "runtime"
	"slices"
	"strings"
	"sync"
)

// layerDir is not on the node's root, because the kernel limits how many overlays can be stacked.
const layerDir = "/run/model-kubelet/layers"

// images finds images in archives that have Docker's manifest.json.
type images struct {
	dirs     []string
	fallback string
	mu       sync.Mutex // serializes unpacking
}

type image struct {
	Architecture string
	Config       struct{ Entrypoint, Cmd, Env []string }
	// layers are the unpacked layers, as the option lowerdir of an overlay lists them.
	layers string
}

// get reads the archives for each container, because tests add and replace them.
func (i *images) get(name string) (*image, error) {
	for _, tag := range []string{name, i.fallback} {
		for _, dir := range i.dirs {
			archives, _ := filepath.Glob(filepath.Join(dir, "*.tar"))
			for _, archive := range archives {
				var manifests []struct {
					Config           string
					RepoTags, Layers []string
				}
				readJSON(archive, "manifest.json", &manifests)
				for _, m := range manifests {
					found := &image{}
					if slices.Contains(m.RepoTags, tag) && readJSON(archive, m.Config, found) &&
						found.Architecture == goruntime.GOARCH {
						return found, i.unpack(archive, m.Layers, found)
					}
				}
			}
		}
	}
	return nil, fmt.Errorf("no archive has image %s or %q: copy one to any of %q", name, i.fallback, i.dirs)
}

// readJSON returns false for an archive that is incomplete or has no image.
func readJSON(archive, member string, into any) bool {
	data, err := shell(`exec tar -xOf "$0" "$1"`, archive, member)
	return err == nil && json.Unmarshal(data, into) == nil
}

func (i *images) unpack(archive string, layers []string, into *image) error {
	i.mu.Lock()
	defer i.mu.Unlock()
	for _, layer := range layers {
		dir := filepath.Join(layerDir, layer) // The name has the layer's digest.
		into.layers = strings.TrimSuffix(dir+":"+into.layers, ":")
		if _, err := os.Stat(dir); err == nil {
			continue
		}
		if _, err := shell(`mkdir -p "$2.new"; tar -xOf "$0" "$1" | gzip -dcf | tar -xm -C "$2.new"; mv "$2.new" "$2"`,
			archive, layer, dir); err != nil {
			return err
		}
	}
	return nil
}
