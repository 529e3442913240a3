// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/cilium/networkdriver/test/cputime"
	"github.com/cilium/networkdriver/test/deploy"
	"github.com/cilium/networkdriver/test/lab"
)

// The setups that are measured in turn.
const (
	kernelAlone = "Kernel's moves"
	emptyDriver = "Empty driver"
	cniPlugins  = "Macvlan with whereabouts"
	thisBuild   = "This build"
	otherBuild  = "Other build"
)

// The names of the drivers' programs on the node share a prefix, by which their CPU time is found.
const (
	otherAgent, selfOnNode = deploy.Agent + "-other", deploy.Agent + "-empty"
	otherHook              = "networkdriver-hook-other"
)

// bench is a node on which pods are measured.
type bench struct {
	*deploy.Cluster
	node *lab.Node
	seen results

	kinds   []kind
	turns   []turn
	current string // the active setup
	pods    int    // number of pods created, used for unique names
}

// turn describes one setup and the driver that runs in it.
type turn struct {
	setup string
	agent []string // command line, or nil for the CNI plugins
}

// measures reports whether the setup has pods of the kind. The empty driver's device stands for either kind of device.
func (t turn) measures(k kind) bool { return t.setup != cniPlugins || k.macvlan }

// prepare configures the node and selects the setups.
func (b *bench) prepare(ctx context.Context, o options) error {
	for name := range strings.SplitSeq(o.kinds, ",") {
		i := slices.IndexFunc(kinds, func(k kind) bool { return k.name == name })
		if i < 0 {
			return fmt.Errorf("unknown kind of pod %q; use one of %s", name, kindNames())
		}
		b.kinds = append(b.kinds, kinds[i])
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	if err := b.InstallProgram(ctx, self, selfOnNode); err != nil {
		return err
	}
	b.turns = []turn{{thisBuild, deploy.AgentCommand(b.node)}}
	if slices.ContainsFunc(b.kinds, kind.hasClaim) {
		b.turns = append(b.turns, turn{emptyDriver, []string{deploy.Program(selfOnNode), "--" + emptyFlag, b.node.Name()}})
	}
	if slices.ContainsFunc(b.kinds, func(k kind) bool { return k.macvlan }) {
		b.turns = append(b.turns, turn{setup: cniPlugins})
		if err := b.installPlugins(ctx, o.out); err != nil {
			return err
		}
	}
	if _, err := b.node.Run(ctx, "modprobe macvlan; ip link set up dev "+macvlanParent); err != nil {
		return err
	}
	if o.compare != "" {
		if err := b.addOtherBuild(ctx, o.compare); err != nil {
			return err
		}
	}
	if err := cputime.Start(ctx, b.node); err != nil {
		return err
	}
	if err := b.Apply(ctx, []byte(manifest(b.node.Name()))); err != nil {
		return err
	}
	// Agents list addresses until the operator has checked the network. It then stops, to leave the node's CPU alone.
	if err := b.StartOperator(ctx, b.node); err != nil {
		return err
	}
	if out, err := b.Shell(ctx, ".", "kubectl wait ndnet --all --for=condition=Ready --timeout=2m", nil); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	return b.StopOperator(ctx, b.node)
}

func (b *bench) addOtherBuild(ctx context.Context, dir string) error {
	program := filepath.Join(dir, deploy.Agent)
	flags, err := knownFlags(ctx, program, deploy.AgentCommand(b.node, "--gate-hook-path="+deploy.Program(otherHook))[1:])
	if err != nil {
		return err
	}
	b.turns = append(b.turns, turn{otherBuild, append([]string{deploy.Program(otherAgent)}, flags...)})
	return errors.Join(b.InstallProgram(ctx, program, otherAgent),
		b.InstallProgram(ctx, filepath.Join(dir, filepath.Base(deploy.HookPath)), otherHook))
}

// knownFlags returns the flags that another build of the agent supports.
func knownFlags(ctx context.Context, program string, flags []string) ([]string, error) {
	help, err := exec.CommandContext(ctx, program, "--help").CombinedOutput()
	if err != nil {
		return nil, fmt.Errorf("ask %s for its flags: %w: %s", program, err, help)
	}
	return slices.DeleteFunc(slices.Clone(flags), func(flag string) bool {
		name, _, _ := strings.Cut(flag, "=")
		return !strings.Contains(string(help), name+" ")
	}), nil
}

// round measures every setup once. Odd rounds reverse the order, so that drift and effects of the previous setup affect
// all setups equally.
func (b *bench) round(ctx context.Context, number, pods int) error {
	turns := slices.Clone(b.turns)
	if number%2 == 1 {
		slices.Reverse(turns)
	}
	for _, t := range turns {
		if err := b.activate(ctx, t); err != nil {
			return fmt.Errorf("begin the turn %q: %w", t.setup, err)
		}
		if t.setup == emptyDriver && slices.ContainsFunc(b.kinds, func(k kind) bool { return k.vfs > 0 }) {
			if err := b.addKernel(ctx, pods); err != nil {
				return fmt.Errorf("measure the kernel's moves: %w", err)
			}
		}
		for i := range pods {
			for _, k := range b.kinds {
				if i%k.every != 0 || !t.measures(k) {
					continue
				}
				l, err := b.measure(ctx, k)
				if err != nil {
					return fmt.Errorf("%s, %s: %w", k.title, t.setup, err)
				}
				b.seen.add(t.setup, k.name, l)
			}
		}
	}
	return nil
}

// activate switches the node to a setup. It runs one unmeasured pod to warm up the newly started agent.
func (b *bench) activate(ctx context.Context, t turn) error {
	if b.current == t.setup {
		return nil
	}
	if state, err := b.node.Process(ctx, deploy.Agent); err == nil && state.Running {
		if _, err := b.node.Stop(ctx, deploy.Agent); err != nil {
			return err
		}
	}
	b.current = t.setup
	if err := b.startSetup(ctx, t); err != nil {
		return err
	}
	_, err := b.measure(ctx, b.kinds[slices.IndexFunc(b.kinds, t.measures)])
	return err
}

func (b *bench) startSetup(ctx context.Context, t turn) error {
	if t.setup == cniPlugins {
		return b.addSecondCNIConfig(ctx)
	}
	if _, err := b.node.Run(ctx, "rm -f "+secondCNIConfig); err != nil {
		return err
	}
	kubeletLog, err := os.Stat(b.node.Log(lab.Kubelet))
	if err != nil {
		return err
	}
	if err := b.node.Start(ctx, deploy.Agent, t.agent...); err != nil {
		return err
	}
	// Kubelet would retry a pod that comes before the driver's registration only after a minute.
	err = wait.PollUntilContextTimeout(ctx, time.Second, waitTimeout, false, func(context.Context) (bool, error) {
		log, err := since(b.node.Log(lab.Kubelet), kubeletLog.Size())
		return bytes.Contains(log, []byte("RegisterPlugin started")), err
	})
	if err != nil {
		return fmt.Errorf("wait for the registration with kubelet: %w", err)
	}
	return nil
}

// addKernel measures the kernel's moves on the node, with a VF that no pod uses.
func (b *bench) addKernel(ctx context.Context, times int) error {
	out, err := b.node.Run(ctx, fmt.Sprintf("%s --%s %sv0 --pods %d", deploy.Program(selfOnNode), bareFlag, lab.Uplink, times))
	if err != nil {
		return err
	}
	var moves []kernelTimes
	if err := json.Unmarshal([]byte(out), &moves); err != nil {
		return fmt.Errorf("%.200q: %w", out, err)
	}
	for _, m := range moves {
		for _, k := range slices.DeleteFunc(slices.Clone(b.kinds), func(k kind) bool { return k.macvlan }) {
			n := float64(k.pods * k.vfs)
			driver := cputime.Processes[0].Title
			b.seen.add(kernelAlone, k.name, podResult{CPU: cputime.Times{driver: n * m.In}, EndCPU: cputime.Times{driver: n * m.Out}})
		}
	}
	return nil
}
