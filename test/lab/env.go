// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package lab

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
)

// WriteEnv writes shell commands that make kubectl and helm use the cluster. They prepend a directory with both to the
// PATH. helm is included once the repository's bin/helm is built.
func (l *Lab) WriteEnv(w io.Writer) error {
	kubectl, err := lookup([]string{l.arts.Bin}, "kubectl")
	if err != nil {
		return err
	}
	root, err := moduleRoot()
	if err != nil {
		return err
	}
	// Use a separate directory, so that no other program of the lab or the repository hides one of the user's. kubectl
	// depends on the name by which it is called.
	bin := filepath.Join(l.state, "bin")
	if err := os.MkdirAll(bin, 0o755); err != nil {
		return err
	}
	for name, program := range map[string]string{"kubectl": kubectl, "helm": filepath.Join(root, "bin", "helm")} {
		if err := os.Symlink(program, filepath.Join(bin, name)); err != nil && !errors.Is(err, os.ErrExist) {
			return err
		}
	}
	_, err = fmt.Fprintf(w, "export KUBECONFIG=%s\nexport PATH=%s:$PATH\n", quote(l.Kubeconfig()), quote(bin))
	if err == nil && l.cilium.Chart != "" {
		_, err = fmt.Fprintf(w, "export CILIUM_CHART=%s\nexport SSL_CERT_FILE=%s\n", quote(l.cilium.Chart), quote(l.cilium.CAFile))
	}
	return err
}

// quote quotes a string as one shell word.
func quote(s string) string { return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'" }

// Logs returns the paths of the logs in the state directory, by name. It also works if the lab is down or failed to
// start.
func Logs(opts Options) (map[string]string, error) {
	state, err := stateDir(opts)
	if err != nil {
		return nil, err
	}
	logs := map[string]string{}
	for pattern, name := range map[string]func(path string) string{
		"control-plane/log/*.log": logName,
		"nodes/*/*.log":           func(p string) string { return filepath.Base(filepath.Dir(p)) + "/" + logName(p) },
		"nodes/*/guest/log/*.log": func(p string) string {
			return filepath.Base(filepath.Dir(filepath.Dir(filepath.Dir(p)))) + "/" + logName(p)
		},
	} {
		paths, err := filepath.Glob(filepath.Join(state, pattern))
		if err != nil {
			return nil, err
		}
		for _, p := range paths {
			logs[name(p)] = p
		}
	}
	return logs, nil
}

func logName(path string) string { return strings.TrimSuffix(filepath.Base(path), ".log") }
