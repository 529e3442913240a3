// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package ndev

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/cli-runtime/pkg/genericclioptions"
	"k8s.io/cli-runtime/pkg/genericiooptions"
	"k8s.io/cli-runtime/pkg/printers"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/ndev/observe"
	"github.com/cilium/networkdriver/pkg/problem/advice"
)

const (
	// maxObservedNodes limits the streams that one command sends through the API server.
	maxObservedNodes = 50
	// topRows fit on a terminal.
	topRows = 20
)

type observing struct {
	tapping
	observer    observe.Observer
	node        string
	top, isJSON bool
	out         io.Writer
}

func observeCommand(config *genericclioptions.ConfigFlags, print *printing, streams genericiooptions.IOStreams) *cobra.Command {
	o := &observing{tapping: tapping{progress: streams.ErrOut}, out: streams.Out}
	cmd := &cobra.Command{
		Use:   "observe [NAMESPACE/]POD | --network NAME",
		Short: "Show the flows and drops of a pod or a network as they happen",
		Long: `Prints a line for each new flow and each dropped frame, after examples of the drops of the last two minutes. Only
headers leave the node. With --network, it covers the pods that are on the network when it starts.

` + needsExec,
		Example: `  kubectl ndev observe team-a/app
  kubectl ndev observe --network lan --verdict DROPPED -o json
  kubectl ndev observe app --top`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := cmp.Or(o.check(args, print.output), o.connect(config)); err != nil {
				return err
			}
			ctx, stop := untilSignal(cmd.Context())
			defer stop()
			nodes, err := o.choose(ctx, cmd, config, args)
			if err != nil {
				return err
			}
			return o.observe(ctx, nodes)
		},
	}
	o.addFlags(cmd)
	flags := cmd.Flags()
	flags.StringVar(&o.request.Network, "network", "", "Observe the pods on this network, in all namespaces unless you pass --namespace")
	flags.StringVar(&o.node, "node", "", "With --network, only the pods of this node")
	flags.StringVar(&o.observer.Verdict, "verdict", "", "Only DROPPED or only FORWARDED frames")
	flags.BoolVar(&o.top, "top", false, "Show a table of peers by bytes, which refreshes on a terminal")
	_ = cmd.RegisterFlagCompletionFunc("network", complete(config, anywhere, networkNames)) // It fails only without the flag.
	return cmd
}

func (o *observing) check(args []string, output string) error {
	o.observer.Verdict, o.isJSON = strings.ToUpper(o.observer.Verdict), output == "json"
	switch {
	case len(args) == 0 && o.request.Network == "":
		return errors.New("observe needs the name of a pod, or --network")
	case len(args) > 0 && o.node != "":
		return errors.New("--node: a pod has only one node, so remove the flag")
	case !slices.Contains([]string{"", observe.Dropped, observe.Forwarded}, o.observer.Verdict):
		return fmt.Errorf("--verdict: %q is neither %s nor %s", o.observer.Verdict, observe.Dropped, observe.Forwarded)
	case output != "" && !o.isJSON:
		return fmt.Errorf("--output: observe has only the format json, not %q", output)
	}
	return nil
}

// choose completes the request, starts to follow the pods' names, and returns the nodes to ask.
func (o *observing) choose(ctx context.Context, cmd *cobra.Command, config *genericclioptions.ConfigFlags, args []string,
) (nodes []string, err error) {
	names, name := &observe.Directory{Kube: o.Kube}, ""
	if len(args) > 0 {
		names.Namespace, name, err = podNamed(cmd, config, args[0])
	} else {
		o.request.Namespace = *config.Namespace
		names.Namespace, _, err = config.ToRawKubeConfigLoader().Namespace()
	}
	if err == nil {
		nodes, err = names.Read(ctx, o.request.Network, o.request.Namespace)
	}
	if err != nil {
		return nil, err
	}
	o.observer.PodOf = names.PodOf
	go names.Follow(ctx)
	if name != "" {
		node, err := o.choosePod(ctx, names.Namespace, name)
		return []string{node}, err
	}
	switch nodes = slices.DeleteFunc(nodes, func(n string) bool { return o.node != "" && n != o.node }); {
	case len(nodes) == 0:
		return nil, fmt.Errorf("no pod that you can see and that matches the flags is on network %[1]s; "+
			"see kubectl ndev describe %[1]s", o.request.Network)
	case len(nodes) > maxObservedNodes:
		return nil, fmt.Errorf("network %s has pods on %d nodes, and at most %d can be observed at once; pass --node or --namespace",
			o.request.Network, len(nodes), maxObservedNodes)
	}
	return nodes, nil
}

// observe goes on while any node's stream does, and reports the errors of the others at once.
func (o *observing) observe(ctx context.Context, nodes []string) error {
	if !o.top {
		o.observer.Print = func(f observe.Flow) error { return o.print(f, f.String()) }
	}
	o.progress = &lockedWriter{to: o.progress}
	var streams, screen sync.WaitGroup
	errs := make([]error, len(nodes))
	for n, node := range nodes {
		streams.Go(func() {
			if errs[n] = o.run(ctx, node, o.observer.Stream()); errs[n] != nil && len(nodes) > 1 {
				fmt.Fprintf(o.progress, "Warning: node %s is not observed: %v\n", advice.Safe(node), errs[n])
				errs[n] = fmt.Errorf("node %s was not observed to the end", advice.Safe(node))
			}
		})
	}
	refreshing, stop := context.WithCancel(ctx)
	isLive := o.top && !o.isJSON && printers.IsTerminal(o.out)
	screen.Go(func() {
		for isLive && concurrency.Sleep(refreshing, time.Second) {
			o.redraw()
		}
	})
	streams.Wait()
	stop()
	screen.Wait()
	if peers := o.observer.Peers(); isLive && len(peers) > 0 {
		o.redraw()
	} else if len(peers) > 0 {
		errs = append(errs, o.printPeers(peers))
	}
	o.reportMissed(o.progress)
	return errors.Join(errs...)
}

func (o *observing) print(object any, line string) (err error) {
	if o.isJSON {
		return json.NewEncoder(jsonWriter{o.out}).Encode(object)
	}
	_, err = fmt.Fprintln(o.out, advice.Safe(line))
	return err
}

func (o *observing) printPeers(peers []observe.Peer) (err error) {
	if !o.isJSON {
		return observe.PrintPeers(o.out, peers)
	}
	for _, p := range peers {
		err = cmp.Or(err, o.print(p, ""))
	}
	return err
}

func (o *observing) redraw() {
	const clearScreen = "\x1b[H\x1b[2J"
	peers := o.observer.Peers()
	var page strings.Builder
	_ = observe.PrintPeers(&page, peers[:min(len(peers), topRows)]) // A builder cannot fail.
	o.reportMissed(&page)
	fmt.Fprint(o.out, clearScreen, page.String())
}

func (o *observing) reportMissed(w io.Writer) {
	if missed := o.observer.Missed(); missed > 0 {
		fmt.Fprintf(w, "%s missed, so flows and bytes are incomplete\n", advice.Count(int(missed), "frame"))
	}
}

// lockedWriter lets the streams of several nodes write their messages.
type lockedWriter struct {
	mu sync.Mutex
	to io.Writer
}

func (w *lockedWriter) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.to.Write(p)
}
