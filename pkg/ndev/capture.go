// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ndev

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"syscall"

	"github.com/spf13/cobra"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/cli-runtime/pkg/genericclioptions"
	"k8s.io/cli-runtime/pkg/genericiooptions"
	"k8s.io/cli-runtime/pkg/printers"
	"k8s.io/client-go/kubernetes"

	"github.com/cilium/networkdriver/pkg/ndev/agents"
	"github.com/cilium/networkdriver/pkg/problem/advice"
	"github.com/cilium/networkdriver/pkg/traffic"
)

const needsExec = `The frames come from the node's agent, so you need the right to exec into the agent's pod. The command needs nothing in
the observed pod, and does not change it.`

// tapping holds what capture and observe share.
type tapping struct {
	agents.Cluster
	request traffic.Request
	// progress gets all but the results.
	progress io.Writer
}

func (t *tapping) addFlags(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVarP(&t.request.Interface, "interface", "i", "", "Only this interface of the pod (default: all that the driver has given it)")
	flags.DurationVar(&t.request.Duration, "duration", 0, "Stop after this long (default: at Ctrl-C)")
	addAgentNamespaceFlag(cmd, &t.Cluster)
}

func addAgentNamespaceFlag(cmd *cobra.Command, c *agents.Cluster) {
	cmd.Flags().StringVar(&c.Namespace, "agent-namespace", "",
		"The namespace of the agents (default: search all namespaces)")
}

func (t *tapping) connect(config *genericclioptions.ConfigFlags) error {
	if t.request.Duration < 0 {
		return fmt.Errorf("--duration: %s is negative", t.request.Duration)
	}
	return connectAgents(config, &t.Cluster)
}

func connectAgents(config *genericclioptions.ConfigFlags, c *agents.Cluster) (err error) {
	c.Config, err = config.ToRESTConfig()
	if err == nil {
		c.Config.QPS = -1 // The commands limit the number of nodes that they ask at once instead.
		c.Kube, err = kubernetes.NewForConfig(c.Config)
	}
	return err
}

// choosePod puts the pod into the request, and returns its node.
func (t *tapping) choosePod(ctx context.Context, namespace, name string) (node string, _ error) {
	pod, err := t.Kube.CoreV1().Pods(namespace).Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return "", err
	}
	if pod.Spec.NodeName == "" {
		return "", fmt.Errorf("pod %[1]s/%[2]s has no node yet; find the cause with kubectl ndev pod %[1]s/%[2]s", namespace, name)
	}
	t.request.Pod = string(pod.UID)
	return pod.Spec.NodeName, nil
}

// run passes a node's batches to visit. Ctrl-C and a closed pipe are ordinary ends.
func (t *tapping) run(ctx context.Context, node string, request traffic.Request, visit func(traffic.Batch) error,
) error {
	err := t.Tap(ctx, node, request, func(b traffic.Batch) error {
		for _, warning := range b.Warnings {
			fmt.Fprintln(t.progress, "Warning:", advice.Safe(warning))
		}
		var names []string
		for _, i := range b.Interfaces {
			names = append(names, i.Name+" of "+i.Pod)
		}
		if len(names) > 0 {
			fmt.Fprintln(t.progress, advice.Safe("Listening on "+advice.Some(names)+" on "+node))
		}
		err := visit(b)
		if b.End != "" {
			fmt.Fprintln(t.progress, advice.Safe("Stopped on "+node+", because "+b.End))
		}
		return err
	})
	if ctx.Err() != nil || errors.Is(err, syscall.EPIPE) || errors.Is(err, errEnoughFrames) {
		return nil
	}
	return safe(err)
}

func captureCommand(config *genericclioptions.ConfigFlags, streams genericiooptions.IOStreams) *cobra.Command {
	t := tapping{progress: streams.ErrOut}
	w := pcapngWriter{}
	path := ""
	cmd := &cobra.Command{
		Use:   "capture [NAMESPACE/]POD",
		Short: "Capture a pod's frames as pcapng, including those that the driver drops",
		Long: `Writes the frames of the pod's devices as pcapng. A frame that the driver's rules drop has its cause as a comment.

` + needsExec,
		Example: `  kubectl ndev capture team-a/app | wireshark -k -i -
  kubectl ndev capture app -i net1 -c 100 | tcpdump -n -r -
  kubectl ndev capture app --duration 1m -w app.pcapng`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			switch {
			case cmd.Flags().Changed("output"):
				return errors.New("--output: a capture is always pcapng; name its file with --write")
			case w.SnapLength < 1 || w.SnapLength > traffic.MaxSnapLength:
				return fmt.Errorf("--snap-length: %d is not in 1..%d", w.SnapLength, traffic.MaxSnapLength)
			case path == "-" && printers.IsTerminal(streams.Out):
				return errors.New("refusing to write pcapng to a terminal: use --write, or a pipe such as | tcpdump -n -r -")
			}
			namespace, name, err := podNamed(cmd, config, args[0])
			if err == nil {
				err = t.connect(config)
			}
			if err != nil {
				return err
			}
			ctx, stop := untilSignal(cmd.Context())
			defer stop()
			node, err := t.choosePod(ctx, namespace, name)
			if err != nil {
				return err
			}
			var file *os.File
			w.Open = func() (_ io.Writer, err error) {
				if path == "-" {
					return streams.Out, nil
				}
				file, err = os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
				return file, err
			}
			t.request.SnapLength = w.SnapLength
			if err = t.run(ctx, node, t.request, w.Write); err == nil || w.Frames > 0 {
				fmt.Fprintf(streams.ErrOut, "%s captured, %d of them dropped by the driver's rules; %d missed\n",
					advice.Count(int(w.Frames), "frame"), w.Dropped, w.Missed)
			}
			if w.Limited > 0 {
				fmt.Fprintf(streams.ErrOut,
					"The pod's bandwidth limit has also dropped %s, which the capture does not mark\n",
					advice.Count(int(w.Limited), "packet"))
			}
			if file != nil {
				err = errors.Join(err, file.Close())
			}
			return err
		},
	}
	t.addFlags(cmd)
	flags := cmd.Flags()
	flags.StringVarP(&path, "write", "w", "-", "The file to write, or - for the standard output")
	flags.Uint64VarP(&w.Limit, "count", "c", 0, "Stop after this many frames")
	flags.IntVar(&w.SnapLength, "snap-length", traffic.MaxSnapLength, "Keep only this many bytes of each frame")
	return cmd
}
