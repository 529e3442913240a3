// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/cilium/networkdriver/test/lab"
)

const (
	whereaboutsModule   = "github.com/k8snetworkplumbingwg/whereabouts"
	whereaboutsDir      = "test/lab/components/whereabouts"
	whereaboutsSettings = "/etc/cni/whereabouts.conf"
	containerdConfig    = "/etc/containerd/config.toml"
	// secondCNIConfig gives every new pod the interface eth1 while it exists.
	secondCNIConfig = "/etc/cni/net.d/20-macvlan.conflist"
)

// installPlugins puts the macvlan plugin and whereabouts on the node, and lets containerd read two CNI configurations.
func (b *bench) installPlugins(ctx context.Context, scratch string) error {
	for _, p := range []struct{ name, dir, pkg string }{
		{"macvlan", "test/lab/components/cni", "github.com/containernetworking/plugins/plugins/main/macvlan"},
		{"whereabouts", whereaboutsDir, whereaboutsModule + "/cmd"},
	} {
		program, err := filepath.Abs(filepath.Join(scratch, p.name))
		if err == nil {
			_, err = runGo(ctx, p.dir, "build", "-ldflags=-s -w", "-o", program, p.pkg)
		}
		if err == nil {
			err = b.ShareProgram(program, p.name)
		}
		if err == nil {
			_, err = b.node.Run(ctx, fmt.Sprintf("cp %s/%s /opt/cni/bin/ && sync", lab.ShareDir, p.name))
		}
		if err != nil {
			return fmt.Errorf("install the plugin %s: %w", p.name, err)
		}
	}
	settings := fmt.Appendf(nil, `{"kubernetes": {"kubeconfig": %q}, "log_level": "error"}`, lab.AdminKubeconfig)
	return errors.Join(b.installWhereaboutsCRDs(ctx), b.node.WriteFile(ctx, whereaboutsSettings, settings, 0o600),
		b.allowSecondCNIConfig(ctx))
}

func runGo(ctx context.Context, dir string, args ...string) (string, error) {
	command := exec.CommandContext(ctx, "go", args...)
	command.Dir = dir
	command.Env = append(os.Environ(), "CGO_ENABLED=0")
	command.Stderr = os.Stderr
	out, err := command.Output()
	return strings.TrimSpace(string(out)), err
}

func (b *bench) installWhereaboutsCRDs(ctx context.Context) error {
	source, err := runGo(ctx, whereaboutsDir, "list", "-m", "-f", "{{.Dir}}", whereaboutsModule)
	if err != nil {
		return err
	}
	out, err := b.Shell(ctx, ".", "for crd in "+source+"/doc/crds/whereabouts.*.yaml; do kubectl apply -f $crd; done", nil)
	if err != nil {
		return fmt.Errorf("install the CRDs of whereabouts: %w: %s", err, out)
	}
	return nil
}

func (b *bench) allowSecondCNIConfig(ctx context.Context) error {
	config, err := b.node.ReadFile(ctx, containerdConfig)
	if err != nil || strings.Contains(string(config), "max_conf_num") {
		return err
	}
	plugin := "io.containerd.cri.v1.runtime"
	if !strings.Contains(string(config), plugin) { // containerd 1
		plugin = "io.containerd.grpc.v1.cri"
	}
	config = fmt.Appendf(config, "[plugins.'%s'.cni]\n  max_conf_num = 2\n", plugin)
	if err := b.node.WriteFile(ctx, containerdConfig, config, 0o644); err != nil {
		return err
	}
	return b.node.Restart(ctx, lab.Containerd)
}

// addSecondCNIConfig writes the file under another name first, so that containerd never reads a part of it.
func (b *bench) addSecondCNIConfig(ctx context.Context) error {
	config := fmt.Sprintf(`{"cniVersion": "0.4.0", "name": "second", "plugins": [{"type": "macvlan", "master": %q,
		"mode": "bridge", "ipam": {"type": "whereabouts", "range": "10.79.0.0/24", "configuration_path": %q}}]}`,
		macvlanParent, whereaboutsSettings)
	_, err := b.node.Run(ctx, fmt.Sprintf("echo '%s' >/etc/cni/net.d/new && mv /etc/cni/net.d/new %s", config, secondCNIConfig))
	return err
}

// checkPluginsRan returns an error unless whereabouts has an address for each running pod.
func (b *bench) checkPluginsRan(ctx context.Context, pods int) error {
	list, err := b.Dynamic.Resource(schema.GroupVersionResource{
		Group: "whereabouts.cni.cncf.io", Version: "v1alpha1", Resource: "overlappingrangeipreservations",
	}).List(ctx, metav1.ListOptions{})
	if err == nil && len(list.Items) < pods {
		err = fmt.Errorf("whereabouts has %d addresses for %d pods", len(list.Items), pods)
	}
	return err
}
