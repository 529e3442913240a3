// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package hostdevice

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/containernetworking/cni/pkg/types"
)

// executor runs sub-plugins with the environment that the runtime passed. They inherit a lock file, so the lock stays
// held while any of them runs. The CNI library's executor cannot pass on a file, and it would link an HTTP stack into a
// program that is started for every pod.
type executor struct {
	path string   // CNI_PATH
	file *os.File // the lock file to inherit, or nil
}

// find returns the path of a plugin's executable.
func (e executor) find(plugin string) (string, error) {
	if plugin == "" || strings.ContainsRune(plugin, filepath.Separator) {
		return "", errorf(types.ErrInvalidNetworkConfig, "%.64q is not the name of a plugin", plugin)
	}
	for _, dir := range filepath.SplitList(e.path) {
		path := filepath.Join(dir, plugin)
		if info, err := os.Stat(path); err == nil && info.Mode().IsRegular() {
			return path, nil
		}
	}
	return "", errorf(types.ErrPluginNotAvailable, "plugin %q is not in CNI_PATH %s", plugin, e.path)
}

// run calls a plugin with a verb and returns what it printed. The error has the plugin's code and message.
func (e executor) run(ctx context.Context, verb, plugin string, conf []byte) ([]byte, error) {
	path, err := e.find(plugin)
	if err != nil {
		return nil, err
	}
	var stdout, stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, path)
	cmd.Env = append(os.Environ(), "CNI_COMMAND="+verb) // the last value of a variable wins
	cmd.Stdin = bytes.NewReader(conf)
	cmd.Stdout = &stdout
	cmd.Stderr = &stderr
	if e.file != nil {
		cmd.ExtraFiles = []*os.File{e.file}
	}
	if err := cmd.Run(); err != nil {
		failure := &types.Error{}
		if json.Unmarshal(stdout.Bytes(), failure) != nil || failure.Msg == "" {
			failure = types.NewError(types.ErrInternal, strings.TrimSpace(stderr.String()), "")
		}
		return nil, fmt.Errorf("%s of plugin %s: %w (%w)", verb, path, failure, err)
	}
	_, _ = stderr.WriteTo(os.Stderr) // the output is only a log, so a failure does not matter
	return stdout.Bytes(), nil
}
