// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package deploy

import (
	"bytes"
	"context"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/cilium/networkdriver/test/lab"
)

// exampleImage is the public image of the examples. The nodes reach no registry, so the lab's test image gets this name.
const exampleImage = "docker.io/library/busybox:1.37"

// ImportImages imports on each node the images that "make images" wrote to dir, and the image of the examples.
func (c *Cluster) ImportImages(ctx context.Context, dir string) error {
	images, err := filepath.Glob(filepath.Join(dir, "*-linux-"+c.Arch()+".tar"))
	if err != nil {
		return err
	}
	if len(images) == 0 {
		return fmt.Errorf("%s has no images: make images makes them", dir)
	}
	if c.HasNamespaceNodes() {
		return c.shareImages(images)
	}
	for _, image := range images {
		data, err := os.ReadFile(image)
		if err != nil {
			return err
		}
		name := filepath.Base(image)
		shared := filepath.Join(c.ShareDir(), name)
		if err := os.WriteFile(shared, data, 0o644); err != nil {
			return err
		}
		if err := c.onAllNodes(ctx, "ctr --namespace k8s.io images import --local "+filepath.Join(lab.ShareDir, name)); err != nil {
			return fmt.Errorf("import %s: %w", name, err)
		}
		if err := os.Remove(shared); err != nil {
			return err
		}
	}
	return c.onAllNodes(ctx, "ctr --namespace k8s.io images tag --force "+lab.TestImage+" "+exampleImage)
}

// shareImages leaves archives in the shared directory, from which namespace nodes run pods.
func (c *Cluster) shareImages(images []string) error {
	for _, image := range images {
		// The archives of two releases have the same names in different directories.
		name := fmt.Sprintf("%08x-%s", crc32.ChecksumIEEE([]byte(image)), filepath.Base(image))
		shared := filepath.Join(c.ShareDir(), name)
		if err := os.RemoveAll(shared); err != nil {
			return err
		}
		if os.Link(image, shared) != nil {
			if err := c.ShareProgram(image, name); err != nil {
				return fmt.Errorf("share %s: %w", image, err)
			}
		}
	}
	return nil
}

// Shell runs a script in the repository's directory, with kubectl and helm on the PATH. It returns the combined output,
// and also streams it to w if w is not nil.
func (c *Cluster) Shell(ctx context.Context, repository, script string, w io.Writer) (string, error) {
	var env bytes.Buffer
	if err := c.WriteEnv(&env); err != nil {
		return "", err
	}
	var out bytes.Buffer
	cmd := exec.CommandContext(ctx, "bash", "-euo", "pipefail", "-c", env.String()+"PATH=bin:$PATH\n"+script)
	cmd.Dir = repository
	// Keep Helm's caches with the lab's data, not in the user's home directory.
	cmd.Env = append(os.Environ(), "HELM_CACHE_HOME="+filepath.Join(c.StateDir(), "helm"),
		"HELM_CONFIG_HOME="+filepath.Join(c.StateDir(), "helm"), "HELM_DATA_HOME="+filepath.Join(c.StateDir(), "helm"))
	// The manual's Helm commands read these variables. The nodes have imported their images.
	cmd.Env = append(cmd.Env, "CHART=./install/helm/cilium-network-driver", "IMAGE_REGISTRY=")
	cmd.Stdout = &out
	if w != nil {
		cmd.Stdout = io.MultiWriter(&out, w)
	}
	cmd.Stderr = cmd.Stdout
	err := cmd.Run()
	return out.String(), err
}
