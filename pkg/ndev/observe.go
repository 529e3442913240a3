// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ndev

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/netip"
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
	"github.com/cilium/networkdriver/pkg/traffic"
)

const (
	// maxObservedNodes limits the streams that one command sends through the API server.
	maxObservedNodes = 50
	// topRows fit on a terminal.
	topRows = 20
	// namesInterval is how long the name of a new pod can be unknown, and nodesInterval how long a network's new node
	// can.
	namesInterval, nodesInterval = time.Minute, 15 * time.Second
)

type observing struct {
	tapping
	observer      observe.Observer
	names         *observe.Directory
	node, address string
	top, isJSON   bool
	out           io.Writer
}

func observeCommand(config *genericclioptions.ConfigFlags, print *printing, streams genericiooptions.IOStreams) *cobra.Command {
	o := &observing{tapping: tapping{progress: streams.ErrOut}, out: streams.Out}
	cmd := &cobra.Command{
		Use:   "observe [NAMESPACE/]POD | --network NAME",
		Short: "Show the flows and drops of a pod or a network as they happen",
		Long: `Prints a line for each new flow and each dropped frame, after examples of the drops of the last two minutes. Only
headers leave the node. With --network, it also follows the network's new pods. It names a neighbor that does not answer
ARP or neighbor discovery, and counts the drops of a bandwidth limit.

` + needsExec,
		Example: `  kubectl ndev observe team-a/app
  kubectl ndev observe --network lan --verdict DROPPED -o json
  kubectl ndev observe app --top`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := o.check(args, print.output); err != nil {
				return err
			}
			if err := o.connect(config); err != nil {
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
	flags.StringVar(&o.observer.Verdict, "verdict", "", "Only this verdict: DROPPED, FORWARDED or UNANSWERED")
	flags.StringVar(&o.address, "address", "", "Only frames from or to this IP address or CIDR")
	flags.Uint16Var(&o.observer.Port, "port", 0, "Only frames from or to this port")
	flags.BoolVar(&o.top, "top", false, "Show a table of peers by bytes, which refreshes on a terminal")
	_ = cmd.RegisterFlagCompletionFunc("network", complete(config, anywhere, networkNames)) // It fails only without the flag.
	return cmd
}

func (o *observing) check(args []string, output string) error {
	o.observer.Verdict = strings.ToUpper(o.observer.Verdict)
	o.isJSON = output == "json"
	o.observer.Address = prefixOf(o.address)
	switch {
	case len(args) == 0 && o.request.Network == "":
		return errors.New("observe needs the name of a pod, or --network")
	case len(args) > 0 && o.node != "":
		return errors.New("--node: a pod has only one node, so remove the flag")
	case !slices.Contains([]string{"", observe.Dropped, observe.Forwarded, observe.Unanswered}, o.observer.Verdict):
		return fmt.Errorf("--verdict: %q is not DROPPED, FORWARDED or UNANSWERED", o.observer.Verdict)
	case o.address != "" && !o.observer.Address.IsValid():
		return fmt.Errorf("--address: %q is neither an IP address nor a CIDR", o.address)
	case output != "" && !o.isJSON:
		return fmt.Errorf("--output: observe has only the format json, not %q", output)
	}
	return nil
}

// prefixOf reads an address or a CIDR. The result is invalid for any other text.
func prefixOf(text string) netip.Prefix {
	if address, err := netip.ParseAddr(text); err == nil {
		return netip.PrefixFrom(address, address.BitLen())
	}
	prefix, _ := netip.ParsePrefix(text)
	return prefix
}

// choose completes the request, reads the pods' names, and returns the nodes to ask.
func (o *observing) choose(ctx context.Context, cmd *cobra.Command, config *genericclioptions.ConfigFlags, args []string,
) (nodes []string, err error) {
	names := &observe.Directory{Kube: o.Kube}
	name := ""
	if len(args) > 0 {
		names.Namespace, name, err = podNamed(cmd, config, args[0])
	} else {
		o.request.Namespace = *config.Namespace
		names.Namespace, _, err = config.ToRawKubeConfigLoader().Namespace()
	}
	o.names = names
	if err == nil {
		nodes, err = o.readNodes(ctx)
	}
	if err != nil {
		return nil, err
	}
	o.observer.PodOf = names.PodOf
	if name != "" {
		node, err := o.choosePod(ctx, names.Namespace, name)
		return []string{node}, err
	}
	switch {
	case len(nodes) == 0:
		return nil, fmt.Errorf("no pod that you can see and that matches the flags is on network %[1]s; "+
			"see kubectl ndev describe %[1]s", o.request.Network)
	case len(nodes) > maxObservedNodes:
		return nil, fmt.Errorf("network %s has pods on %d nodes, and at most %d can be observed at once; pass --node or --namespace",
			o.request.Network, len(nodes), maxObservedNodes)
	}
	return nodes, nil
}

func (o *observing) observe(ctx context.Context, nodes []string) error {
	if !o.top {
		o.observer.Print = func(f observe.Flow) error { return o.print(f, f.String()) }
	}
	o.progress = &lockedWriter{to: o.progress}
	var screen sync.WaitGroup
	refreshing, stop := context.WithCancel(ctx)
	isLive := o.top && !o.isJSON && printers.IsTerminal(o.out)
	screen.Go(func() {
		for isLive && concurrency.Sleep(refreshing, time.Second) {
			o.redraw()
		}
	})
	errs := o.stream(ctx, nodes)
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

// readNodes refreshes the pods' names, and returns the nodes that have a selected pod of the network.
func (o *observing) readNodes(ctx context.Context) ([]string, error) {
	nodes, err := o.names.Read(ctx, o.request.Network, o.request.Namespace)
	return slices.DeleteFunc(nodes, func(n string) bool { return o.node != "" && n != o.node }), err
}

// stream goes on while any node's stream does, and reports the errors of the others at once. It adds the nodes that get
// their first pod of the network.
func (o *observing) stream(ctx context.Context, nodes []string) (errs []error) {
	began := time.Now()
	isKnown := map[string]bool{}
	ended := make(chan error)
	running := 0
	start := func(node string, request traffic.Request) {
		isKnown[node] = true
		running++
		isAlone := len(nodes) == 1 && len(isKnown) == 1
		go func() {
			err := o.run(ctx, node, request, o.observer.Stream())
			if err != nil && !isAlone {
				fmt.Fprintf(o.progress, "Warning: node %s is not observed: %v\n", advice.Safe(node), err)
				err = fmt.Errorf("node %s was not observed to the end", advice.Safe(node))
			}
			ended <- err
		}()
	}
	for _, node := range nodes {
		start(node, o.request)
	}
	refresh := time.NewTicker(namesInterval)
	defer refresh.Stop()
	if o.request.Pod == "" {
		refresh.Reset(nodesInterval)
	}
	for running > 0 {
		select {
		case err := <-ended:
			running--
			errs = append(errs, err)
		case <-refresh.C:
			current, _ := o.readNodes(ctx) // After an error, the former names stay.
			request := o.request
			if request.Duration > 0 {
				request.Duration = max(request.Duration-time.Since(began), time.Millisecond)
			}
			for _, node := range current {
				switch {
				case request.Pod != "" || isKnown[node]:
				case running < maxObservedNodes:
					start(node, request)
				default:
					isKnown[node] = true
					fmt.Fprintf(o.progress, "Warning: node %s is not observed, because %d others are\n",
						advice.Safe(node), running)
				}
			}
		}
	}
	return errs
}

func (o *observing) print(object any, line string) (err error) {
	if o.isJSON {
		return json.NewEncoder(jsonWriter{o.out}).Encode(object)
	}
	_, err = fmt.Fprintln(o.out, advice.Safe(line))
	return err
}

func (o *observing) printPeers(peers []observe.Peer) error {
	if !o.isJSON {
		return observe.PrintPeers(o.out, peers)
	}
	for _, p := range peers {
		if err := o.print(p, ""); err != nil {
			return err
		}
	}
	return nil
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
