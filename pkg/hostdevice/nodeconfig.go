// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package hostdevice

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"

	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/strictjson"
)

const (
	// DefaultNodeConfig is the path of the node configuration. It is next to the runtime's directory of network
	// configurations, not inside it.
	DefaultNodeConfig = "/etc/cni/amd-host-device.json"
	// maxNodeConfigSize limits the file's size. A real file is much smaller.
	maxNodeConfigSize = 1 << 20

	fieldRenew = "renewInterfaces"
)

// nodeConfig holds the settings that only the node's administrator may choose. The plugin runs as root, so it does not
// take them from network configurations, which other users may write.
type nodeConfig struct {
	// AllowNodeNetwork permits moving a NIC that the node itself needs. The network configuration must request it too.
	AllowNodeNetwork bool `json:"allowNodeNetwork"`
	// StateDir is where attachments are recorded.
	StateDir string `json:"stateDir"`
	// LogFiles are patterns of [path.Match], in which * does not match a slash. A log file has to match one of them.
	LogFiles []string `json:"logFiles"`
	// RenewInterfaces selects the pods after which a NIC's interface is recreated: [renewAuto], [renewAlways] or
	// [renewNever].
	RenewInterfaces string `json:"renewInterfaces"`

	// file is the path of the configuration, even if no file exists there.
	file string
}

// readNodeConfig reads the node configuration. A missing file yields the defaults. A file that other users can write is
// an error.
func readNodeConfig(file string) (*nodeConfig, error) {
	n := &nodeConfig{
		StateDir: defaultStateDir, LogFiles: []string{"/var/log/" + Name + "*.log"},
		RenewInterfaces: renewAuto, file: file,
	}
	f, err := os.OpenFile(file, os.O_RDONLY|unix.O_NONBLOCK, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return n, nil
	}
	if err != nil {
		return nil, fmt.Errorf("node configuration: %w", err)
	}
	defer f.Close()
	var st unix.Stat_t
	if err := unix.Fstat(int(f.Fd()), &st); err != nil {
		return nil, fmt.Errorf("node configuration %s: %w", file, err)
	}
	if st.Mode&unix.S_IFMT != unix.S_IFREG || int(st.Uid) != os.Geteuid() || st.Mode&0o022 != 0 {
		return nil, fmt.Errorf("node configuration %s has mode %#o and owner %d: "+
			"it must be a regular file of user %d that nobody else may write to",
			file, st.Mode, st.Uid, os.Geteuid())
	}
	data, err := io.ReadAll(io.LimitReader(f, maxNodeConfigSize))
	if err == nil {
		err = n.decode(data)
	}
	if err != nil {
		return nil, fmt.Errorf("node configuration %s: %w", file, err)
	}
	return n, nil
}

// decode sets the fields that are present in data and keeps the values of the others.
func (n *nodeConfig) decode(data []byte) error {
	switch err := strictjson.Unmarshal(data, n); {
	case errors.Is(err, strictjson.ErrTrailingData):
		return errors.New("unexpected data after the JSON object")
	case err != nil:
		return fmt.Errorf("%w; the valid fields are %s, %s, logFiles and %s",
			err, fieldAllow, fieldStateDir, fieldRenew)
	}
	if dir := n.StateDir; !path.IsAbs(dir) || path.Clean(dir) != dir || dir == "/" {
		return fmt.Errorf("%s is %q: it must be an absolute path without . and .. in it", fieldStateDir, dir)
	}
	if when := n.RenewInterfaces; when != renewAuto && when != renewAlways && when != renewNever {
		return fmt.Errorf("%s is %q: it must be %s, %s or %s", fieldRenew, when, renewAuto, renewAlways, renewNever)
	}
	for _, pattern := range n.LogFiles {
		if _, err := path.Match(pattern, ""); err != nil || !path.IsAbs(pattern) || path.Ext(pattern) != ".log" {
			return fmt.Errorf("logFiles contains %q: each entry must be an absolute path that ends in .log, "+
				"and may use * for part of a name", pattern)
		}
	}
	return nil
}

// allowsLog reports whether the plugin may write its log to the clean path file. An existing file must be a regular
// file, not a symbolic link.
func (n *nodeConfig) allowsLog(file string) bool {
	for _, pattern := range n.LogFiles {
		if match, _ := path.Match(pattern, file); match { // decode has validated the pattern
			info, err := os.Lstat(file)
			return errors.Is(err, fs.ErrNotExist) || (err == nil && info.Mode().IsRegular())
		}
	}
	return false
}
