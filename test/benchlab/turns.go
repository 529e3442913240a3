// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/cilium/networkdriver/test/deploy"
	"github.com/cilium/networkdriver/test/lab"
)

// Who has turns.
const (
	alone   = "the kernel alone"
	without = "without the driver"
	today   = "with the driver"
	other   = "with the other build"
)

// otherAgent is the other build's program on the nodes.
const otherAgent = "other-agent"

// bench is a node on which pods are measured.
type bench struct {
	*deploy.Cluster
	node *lab.Node
	seen figures

	turns   []turn
	current string // whose turn it is
	pods    int    // how many were made, for their names
}

// turn is what the node has while pods are measured.
type turn struct {
	who   string
	agent []string // command line, nil for none
	kinds []string // of pods
}

// prepare configures the node and says who has turns.
func (b *bench) prepare(ctx context.Context, o options) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	if err := b.ShareProgram(self, bareFlag); err != nil {
		return err
	}
	chosen := strings.Split(o.kinds, ",")
	for _, kind := range chosen {
		if !slices.Contains(kinds, kind) {
			return fmt.Errorf("%q is none of the kinds %s", kind, strings.Join(kinds, ", "))
		}
	}
	command := deploy.AgentCommand(b.node)
	b.turns = []turn{{who: today, agent: command, kinds: chosen}}
	if o.compare != "" {
		program := filepath.Join(o.compare, deploy.Agent)
		flags, err := knownFlags(ctx, program, command[1:])
		if err != nil {
			return err
		}
		if err := b.InstallProgram(ctx, program, otherAgent); err != nil {
			return err
		}
		b.turns = append(b.turns, turn{who: other, agent: append([]string{deploy.Program(otherAgent)}, flags...), kinds: chosen})
	}
	if slices.Contains(chosen, plain) {
		b.turns = append(b.turns, turn{who: without, kinds: []string{plain}})
	}
	if err := b.Apply(ctx, []byte(manifest(b.node.Name()))); err != nil {
		return err
	}
	return b.take(ctx, b.turns[0]) // which makes the VFs
}

// knownFlags returns those of the flags that another build of the agent has.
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

// round gives everybody a turn: in every other round in the opposite order, so that whatever changes with time or by the one
// before meets all alike.
func (b *bench) round(ctx context.Context, number, pods int) error {
	turns := slices.Clone(b.turns)
	if number%2 == 1 {
		slices.Reverse(turns)
	}
	for _, t := range turns {
		if err := b.take(ctx, t); err != nil {
			return fmt.Errorf("begin the turn %q: %w", t.who, err)
		}
		if t.agent == nil {
			if err := b.moveBare(ctx, pods); err != nil {
				return err
			}
		}
		for i := range pods {
			for k := range t.kinds {
				kind := t.kinds[(i+k)%len(t.kinds)]
				l, err := b.live(ctx, kind)
				if err != nil {
					return fmt.Errorf("pod of kind %q, %s: %w", kind, t.who, err)
				}
				b.seen.add(t.who, kind, l)
			}
		}
	}
	return nil
}

// take makes the node what the turn needs. The first pod finds an agent that has just been started, and does not count.
func (b *bench) take(ctx context.Context, t turn) error {
	if b.current == t.who {
		return nil
	}
	if state, err := b.node.Process(ctx, deploy.Agent); err == nil && state.Running {
		if _, err := b.node.Stop(ctx, deploy.Agent); err != nil {
			return err
		}
	}
	if t.agent != nil {
		if err := b.node.Start(ctx, deploy.Agent, t.agent...); err != nil {
			return err
		}
	}
	b.current = t.who
	deadline := time.Now().Add(patience)
	for { // until the agent answers
		_, err := b.counters(ctx)
		if err == nil {
			break
		}
		if time.Now().After(deadline) || ctx.Err() != nil {
			return err
		}
		time.Sleep(time.Second)
	}
	_, err := b.live(ctx, t.kinds[0])
	return err
}

// moveBare has the kernel do its part alone, with a VF that no pod has.
func (b *bench) moveBare(ctx context.Context, times int) error {
	out, err := b.node.Run(ctx, fmt.Sprintf("%s --%s %sv0 --pods %d", filepath.Join(lab.ShareDir, bareFlag), bareFlag, lab.Uplink, times))
	if err != nil {
		return err
	}
	var took []bare
	if err := json.Unmarshal([]byte(out), &took); err != nil {
		return fmt.Errorf("%.200q: %w", out, err)
	}
	for _, t := range took {
		b.seen.add(alone, withVF, life{Attach: t.In, Detach: t.Out})
	}
	return nil
}
