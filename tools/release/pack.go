// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package main

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/distribution/reference"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	chartv2 "helm.sh/helm/v4/pkg/chart/v2"
	chartutil "helm.sh/helm/v4/pkg/chart/v2/util"

	"github.com/cilium/networkdriver/tools/chart"
)

const (
	plugin    = "kubectl-ndev"
	cniPlugin = "amd-host-device"
	sums      = "SHA256SUMS"
)

// pack writes the files of a release to dir, which must already contain the images.
func (s *source) pack(programs, dir string) error {
	if err := s.packChart(dir); err != nil {
		return err
	}
	if err := s.packPlugin(programs, dir); err != nil {
		return err
	}
	if _, err := s.packProgram(programs, dir, cniPlugin); err != nil {
		return err
	}
	if err := s.writeSBOM(programs, dir); err != nil {
		return err
	}
	if err := writeImages(dir); err != nil {
		return err
	}
	return writeSums(dir)
}

// packChart packages the chart with the release's version, which is also the tag of its images.
func (s *source) packChart(dir string) error {
	c, err := chart.Load()
	if err != nil {
		return err
	}
	c.Metadata.Version = s.version
	c.Metadata.AppVersion = s.version
	c.Metadata.Home = s.url
	_, err = s.saveChart(c, dir)
	return err
}

// saveChart packs a chart into dir, and returns the file. All times in it are the commit's.
func (s *source) saveChart(c *chartv2.Chart, dir string) (string, error) {
	for _, c := range append(c.Dependencies(), c) {
		c.ModTime = s.time
		c.SchemaModTime = s.time
		for _, f := range slices.Concat(c.Raw, c.Templates, c.Files) {
			f.ModTime = s.time
		}
	}
	file, err := chartutil.Save(c, dir)
	if err != nil {
		return "", fmt.Errorf("pack the chart: %w", err)
	}
	return filepath.Abs(file)
}

// packPlugin packs the kubectl plugin and fills in its Krew manifest.
func (s *source) packPlugin(programs, dir string) error {
	digests, err := s.packProgram(programs, dir, plugin)
	if err != nil {
		return err
	}
	data, err := os.ReadFile(filepath.Join(s.repository, "install", "krew", "ndev.yaml"))
	if err != nil {
		return err
	}
	// Krew requires the prefix v.
	manifest := strings.ReplaceAll(string(data), "VERSION", "v"+strings.TrimPrefix(s.version, "v"))
	manifest = strings.ReplaceAll(manifest, "PROJECT_URL", s.baseURL())
	for platform, digest := range digests {
		manifest = strings.ReplaceAll(manifest, "SHA256-"+platform, digest)
	}
	return os.WriteFile(filepath.Join(dir, "ndev.yaml"), []byte(manifest), 0o644)
}

// packProgram packs a program and the license for each platform, and returns the archives' digests by platform.
func (s *source) packProgram(programs, dir, program string) (map[string]string, error) {
	license, err := os.ReadFile(filepath.Join(s.repository, "LICENSE"))
	if err != nil {
		return nil, err
	}
	files, err := filepath.Glob(filepath.Join(programs, "*", program))
	if err != nil {
		return nil, err
	}
	if len(files) == 0 {
		return nil, fmt.Errorf("%s has no %s for any platform: build it first", programs, program)
	}
	digests := map[string]string{}
	for _, file := range files {
		data, err := os.ReadFile(file)
		if err != nil {
			return nil, err
		}
		packed, err := archive(s.time, []entry{{"LICENSE", 0o644, license}, {program, 0o755, data}})
		if err != nil {
			return nil, fmt.Errorf("pack %s: %w", file, err)
		}
		platform := filepath.Base(filepath.Dir(file))
		if err := os.WriteFile(filepath.Join(dir, program+"-"+platform+".tar.gz"), packed, 0o644); err != nil {
			return nil, err
		}
		digests[platform] = fmt.Sprintf("%x", sha256.Sum256(packed))
	}
	return digests, nil
}

// entry is a file of an archive.
type entry struct {
	name string
	mode int64
	data []byte
}

// archive returns a tar.gz archive of the entries, without owner information.
func archive(at time.Time, entries []entry) ([]byte, error) {
	var buf bytes.Buffer
	zip := gzip.NewWriter(&buf)
	out := tar.NewWriter(zip)
	for _, e := range entries {
		h := &tar.Header{Name: e.name, Typeflag: tar.TypeReg, Mode: e.mode, Size: int64(len(e.data)), ModTime: at}
		if err := out.WriteHeader(h); err != nil {
			return nil, err
		}
		if _, err := out.Write(e.data); err != nil {
			return nil, err
		}
	}
	if err := errors.Join(out.Close(), zip.Close()); err != nil {
		return nil, err
	}
	return buf.Bytes(), nil
}

// writeImages lists the images in dir with their digests. Registries show these digests, and signatures cover them.
func writeImages(dir string) error {
	files, err := filepath.Glob(filepath.Join(dir, "*.tar"))
	if err != nil {
		return err
	}
	var list bytes.Buffer
	for _, file := range files {
		image, name, err := imageIn(file)
		if err != nil {
			return fmt.Errorf("image %s: %w", file, err)
		}
		// Users can push the image to any registry, so list the short name.
		fmt.Fprintf(&list, "%s  %s  %s\n", image.Digest, reference.FamiliarString(name), filepath.Base(file))
	}
	return os.WriteFile(filepath.Join(dir, "images.txt"), list.Bytes(), 0o644)
}

// imageIn returns the one image of an OCI layout in a tar file, and the first of its names.
func imageIn(file string) (v1.Descriptor, reference.NamedTagged, error) {
	data, err := readEntry(file, "index.json")
	if err != nil {
		return v1.Descriptor{}, nil, err
	}
	index, err := v1.ParseIndexManifest(bytes.NewReader(data))
	if err != nil {
		return v1.Descriptor{}, nil, fmt.Errorf("read index.json: %w", err)
	}
	images := slices.CompactFunc(index.Manifests, func(a, b v1.Descriptor) bool { return a.Digest == b.Digest })
	if len(images) != 1 {
		return v1.Descriptor{}, nil, fmt.Errorf("the archive has %d images, expected 1", len(images))
	}
	name, err := reference.ParseNormalizedNamed(images[0].Annotations[imageNameAnnotation])
	if err != nil {
		return v1.Descriptor{}, nil, err
	}
	tagged, ok := name.(reference.NamedTagged)
	if !ok {
		return v1.Descriptor{}, nil, fmt.Errorf("the name %s has no tag", name)
	}
	return images[0], tagged, nil
}

// writeSums writes the digests of all files in dir, sorted by name, in the format of sha256sum.
func writeSums(dir string) error {
	files, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	var list bytes.Buffer
	for _, file := range files {
		if file.Name() == sums {
			continue
		}
		sum, err := digest(filepath.Join(dir, file.Name()))
		if err != nil {
			return err
		}
		fmt.Fprintf(&list, "%s  %s\n", sum, file.Name())
	}
	return os.WriteFile(filepath.Join(dir, sums), list.Bytes(), 0o644)
}

func digest(file string) (string, error) {
	f, err := os.Open(file)
	if err != nil {
		return "", err
	}
	defer f.Close()
	sum := sha256.New()
	if _, err := io.Copy(sum, f); err != nil {
		return "", err
	}
	return fmt.Sprintf("%x", sum.Sum(nil)), nil
}
