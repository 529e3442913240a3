// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package journal

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/networks/clusterranges"
	"github.com/cilium/networkdriver/pkg/problem"
	"github.com/cilium/networkdriver/pkg/statedir"
)

const (
	// lastConfigFile contains the last applied NodeConfig. The name cannot collide with a device's entry.
	lastConfigFile = "config"
	// maxLastConfig is larger than any object that the API server stores.
	maxLastConfig = 4 << 20
)

// LastConfig is the agent's local copy of what it last read from the API server about its node.
type LastConfig struct {
	Version int `json:"version"`
	// Config is the last applied NodeConfig, without its status.
	Config *v2alpha1.CiliumNetworkDriverNodeConfig `json:"config"`
	// Addresses are the Node's addresses. A device that has one of them is never published.
	Addresses []netip.Addr `json:"addresses,omitempty"`
	// ClusterRanges is the operator's last list, if it has sent one.
	ClusterRanges *clusterranges.List `json:"clusterRanges,omitempty"`
}

// SaveConfig stores the applied NodeConfig, the Node's addresses and the cluster's ranges, so that an agent that
// starts while the API server is down can serve the pods that have devices. A nil config removes the file.
func (j *Journal) SaveConfig(config *v2alpha1.CiliumNetworkDriverNodeConfig, addresses []netip.Addr,
	ranges *clusterranges.List,
) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	path := filepath.Join(j.Dir, lastConfigFile)
	if config == nil {
		if err := j.remove(path); err != nil {
			return fmt.Errorf("remove the last node config %s: %w", path, err)
		}
		return nil
	}
	kept := &v2alpha1.CiliumNetworkDriverNodeConfig{
		ObjectMeta: metav1.ObjectMeta{Name: config.Name, UID: config.UID, Generation: config.Generation}, Spec: config.Spec,
		Wishes: config.Wishes,
	}
	data, err := json.Marshal(LastConfig{version, kept, addresses, ranges})
	if err == nil && len(data) > maxLastConfig {
		err = fmt.Errorf("it has %d bytes, at most %d are allowed", len(data), maxLastConfig)
	}
	if err == nil {
		err = j.write(path, data)
	}
	if err != nil {
		return problem.Errorf("write the last node config %s, which the agent needs to start while the API server is "+
			"down: %w", path, err).Fix("make sure that there is space and that %s can be written", j.Dir)
	}
	return nil
}

// LastConfig returns what [Journal.SaveConfig] stored, or nil. Like the API server, it ignores unknown fields.
func (j *Journal) LastConfig() (*LastConfig, error) {
	path := filepath.Join(j.Dir, lastConfigFile)
	if _, err := os.Lstat(path); err != nil && j.needsBackup() {
		path = filepath.Join(j.Backup, lastConfigFile)
	}
	data, err := statedir.Read(path, maxLastConfig)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	last := &LastConfig{}
	if err == nil {
		err = json.Unmarshal(data, last)
	}
	switch {
	case err != nil:
	case last.Version != version:
		err = fmt.Errorf("version: %d is not supported, only %d", last.Version, version)
	case last.Config == nil || last.Config.Name != j.NodeName:
		err = fmt.Errorf("config: does not belong to node %s", j.NodeName)
	}
	if err != nil {
		return nil, fmt.Errorf("read the last node config %s: %w", path, err)
	}
	return last, nil
}
