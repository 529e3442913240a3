// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/containernetworking/cni/libcni"
	types100 "github.com/containernetworking/cni/pkg/types/100"

	"github.com/cilium/networkdriver/test/hostnode"
)

const netnsDir, cniConfigDir = "/var/run/netns", "/etc/cni/net.d"

var cni = libcni.NewCNIConfig([]string{"/opt/cni/bin"}, nil)

// Connect mounts the network namespace as containerd does, so that the namespace outlives a holder that was killed.
func (r *runtime) Connect(ctx context.Context, s *hostnode.Sandbox) error {
	if err := publishPID(s.ID, s.Holder); err != nil || s.Pod.Spec.HostNetwork {
		s.IPs = []string{r.Address}
		return err
	}
	s.NetNS = filepath.Join(netnsDir, "cni-"+s.ID)
	const script = `: >"$0"; mount --bind /proc/$1/ns/net "$0"; nsenter --net="$0" ip link set lo up`
	if _, err := shell(script, s.NetNS, strconv.Itoa(s.Holder.PID)); err != nil {
		return err
	}
	list, call, err := cniCall(s)
	if err != nil {
		return err
	}
	answer, err := cni.AddNetworkList(ctx, list, call)
	if err != nil {
		return err
	}
	result, err := types100.GetResult(answer)
	if err != nil {
		return err
	}
	for _, ip := range result.IPs {
		if ip.Address.IP.To4() != nil { // Kubelet puts the family of the node's first address first.
			s.IPs = slices.Insert(s.IPs, 0, ip.Address.IP.String())
		} else {
			s.IPs = append(s.IPs, ip.Address.IP.String())
		}
	}
	return nil
}

func (*runtime) Disconnect(ctx context.Context, s *hostnode.Sandbox) {
	if s.NetNS == "" {
		return
	}
	list, call, err := cniCall(s)
	if err == nil {
		err = cni.DelNetworkList(ctx, list, call)
	}
	if err := errors.Join(err, syscall.Unmount(s.NetNS, syscall.MNT_DETACH), os.Remove(s.NetNS)); err != nil {
		log.Printf("Cannot disconnect the sandbox of pod %s: %v", s.Pod.Name, err)
	}
}

func cniCall(s *hostnode.Sandbox) (*libcni.NetworkConfigList, *libcni.RuntimeConf, error) {
	files, _ := filepath.Glob(cniConfigDir + "/*.conflist") // The pattern is valid.
	if len(files) == 0 {
		return nil, nil, fmt.Errorf("no CNI configuration: write a .conflist file to %s", cniConfigDir)
	}
	var ports []map[string]any
	for _, c := range s.Pod.Spec.Containers {
		for _, p := range c.Ports {
			if p.HostPort != 0 {
				ports = append(ports, map[string]any{
					"hostPort": p.HostPort, "containerPort": p.ContainerPort, "hostIP": p.HostIP,
					"protocol": strings.ToLower(string(p.Protocol)),
				})
			}
		}
	}
	list, err := libcni.NetworkConfFromFile(files[0])
	return list, &libcni.RuntimeConf{
		ContainerID: s.ID, NetNS: s.NetNS, IfName: "eth0", CapabilityArgs: map[string]any{"portMappings": ports},
		Args: [][2]string{
			{"IgnoreUnknown", "1"}, {"K8S_POD_NAMESPACE", s.Pod.Namespace}, {"K8S_POD_NAME", s.Pod.Name},
			{"K8S_POD_UID", string(s.Pod.UID)},
		},
	}, err
}

// shell runs a script whose arguments start at $0, and returns its output.
func shell(script string, args ...string) ([]byte, error) {
	out, err := exec.Command("sh", append([]string{"-ec", script}, args...)...).CombinedOutput()
	if err != nil {
		return nil, fmt.Errorf("run %s with %q: %w: %s", script, args, err, out)
	}
	return out, nil
}
