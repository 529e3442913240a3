// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package hostdevice implements the CNI plugin amd-host-device. The plugin moves a NIC of the host into a pod together
// with the NIC's addresses, and later returns it.
//
// ADD records the NIC's state, turns its addresses into a configuration for the static IPAM plugin, derives policy
// routes from them if requested ([policyroute]), and delegates the move to the host-device plugin. A chained sbr plugin
// finds the routes in the result. DEL and GC rely on the record and on the NIC's identity, never on its name in the
// pod. They find the NIC in any namespace, move it to the host with one request, and restore it.
//
// Every step is idempotent, and the process may be killed at any point. The record is on disk before the NIC moves and
// is deleted after the NIC is back on the host. Calls for one NIC wait for each other and for orphaned sub-plugins.
package hostdevice

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"

	"github.com/containernetworking/cni/pkg/skel"
	"github.com/containernetworking/cni/pkg/types"
	"github.com/containernetworking/cni/pkg/version"
	"gopkg.in/natefinch/lumberjack.v2"

	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/nic/nicowner"
)

// hostNetNS is the namespace that NICs come from and return to. The runtime starts the plugin in it.
const hostNetNS = "/proc/thread-self/ns/net"

// netSysctls has the sysctls of that namespace.
const netSysctls = "/proc/sys/net"

// Name is the plugin's type in network configurations.
const Name = "amd-host-device"

// Versions are the versions of the CNI specification that the plugin supports.
var Versions = version.PluginSupports("0.3.1", "0.4.0", "1.0.0", "1.1.0")

// These limits control the rotation of the log file.
const (
	logMaxMegabytes = 10
	logMaxBackups   = 3
)

// Plugin serves calls of the container runtime. It works in the network namespace that it is started in, which is the
// host's.
type Plugin struct {
	// Sysfs is the mount point of a sysfs that shows the host's namespace.
	Sysfs string
	// NodeConfig is the path of the file in which the node's administrator limits what network configurations may do.
	NodeConfig string
	// Owners is the directory in which the node's programs record the NICs that they own.
	Owners nicowner.Dir
	// Stderr receives the log.
	Stderr io.Writer
}

// New returns the plugin with its default paths.
func New() *Plugin {
	return &Plugin{Sysfs: "/sys", NodeConfig: DefaultNodeConfig, Owners: nicowner.Default, Stderr: os.Stderr}
}

// Funcs returns the handlers of the CNI verbs. Their errors are CNI error objects.
func (p *Plugin) Funcs() skel.CNIFuncs {
	return skel.CNIFuncs{
		Add: p.verb("ADD", strict, func(ctx context.Context, c *call) error {
			result, err := c.add(ctx)
			if err != nil {
				return err
			}
			return types.PrintResult(result, c.conf.cniVersion)
		}),
		// DEL and GC must release an attachment even if its configuration has become invalid.
		Del:    p.verb("DEL", lenient, func(ctx context.Context, c *call) error { return c.del(ctx) }),
		Check:  p.verb("CHECK", strict, func(ctx context.Context, c *call) error { return c.check(ctx) }),
		GC:     p.verb("GC", lenient, func(ctx context.Context, c *call) error { return c.gc(ctx) }),
		Status: p.verb("STATUS", strict, func(ctx context.Context, c *call) error { return c.status(ctx) }),
	}
}

const (
	strict  = true
	lenient = false
)

// call holds the state of one invocation by the runtime.
type call struct {
	args  *skel.CmdArgs
	conf  *config
	node  *nodeConfig
	sysfs string
	log   *slog.Logger
	store *store
	// owners keeps other programs on the node from using the NICs that have a record.
	owners nicowner.Dir
	boot   string
}

func (p *Plugin) verb(name string, strict bool, do func(context.Context, *call) error) func(*skel.CmdArgs) error {
	return func(args *skel.CmdArgs) error {
		c, done, err := p.newCall(name, strict, args)
		if err != nil {
			return asCNI(err)
		}
		defer done()
		if err = do(context.Background(), c); err != nil {
			c.log.Error("The call failed", "error", err)
		}
		return asCNI(err)
	}
}

// newCall parses the configuration and opens the store. The caller must call done when the call is finished.
func (p *Plugin) newCall(verb string, strict bool, args *skel.CmdArgs) (c *call, done func(), err error) {
	// code is the CNI code for errors that keep the plugin from working at all. STATUS has a dedicated code for such
	// errors.
	code := types.ErrIOFailure
	if verb == "STATUS" {
		code = types.ErrPluginNotAvailable
	}
	node, err := readNodeConfig(p.NodeConfig)
	if err != nil {
		return nil, nil, errorf(code, "%w", err)
	}
	conf, err := parseConfig(args.StdinData, node)
	if err != nil {
		return nil, nil, err
	}
	if strict && conf.invalid != nil {
		return nil, nil, conf.invalid
	}
	done = func() {}
	out := p.Stderr
	if conf.logFile != "" {
		file := &lumberjack.Logger{Filename: conf.logFile, MaxSize: logMaxMegabytes, MaxBackups: logMaxBackups}
		out = io.MultiWriter(out, file)
		done = func() { _ = file.Close() }
	}
	log := slog.New(slog.NewTextHandler(out, &slog.HandlerOptions{Level: conf.logLevel})).With("verb",
		verb, "network", conf.name)
	if args.ContainerID != "" {
		log = log.With("containerID", args.ContainerID, "interface", args.IfName)
	}
	if conf.invalid != nil {
		log.Warn("Ignoring invalid parts of the configuration", "error", conf.invalid)
	}
	c = &call{args: args, conf: conf, node: node, sysfs: p.Sysfs, log: log, owners: p.Owners}
	c.boot, err = bootID()
	if err == nil {
		c.store, err = openStore(node.StateDir)
	}
	if err != nil {
		done()
		return nil, nil, errorf(code, "state directory %s: %w", node.StateDir, err)
	}
	return c, done, nil
}

// attachment returns the attachment that the call refers to.
func (c *call) attachment() attachment { return attachment{c.args.ContainerID, c.args.IfName} }

func (c *call) openHost() (*nic.Place, error) {
	host, err := nic.Open(c.log, hostNetNS, c.sysfs)
	if err != nil {
		return nil, fmt.Errorf("host: %w", err)
	}
	return host, nil
}

// openPod opens the namespace of the container, which must not be the host's.
func (c *call) openPod(host *nic.Place) (*nic.Place, error) {
	pod, err := nic.Open(c.log, c.args.Netns, "")
	if err != nil {
		return nil, errorf(types.ErrInvalidNetNS, "namespace of the container: %w", err)
	}
	if pod.NS.ID == host.NS.ID {
		pod.Close()
		return nil, errorf(types.ErrInvalidNetNS, "namespace of the container: %s is the host's own", c.args.Netns)
	}
	return pod, nil
}

// exec returns an executor whose sub-plugins inherit the lock file, if that file is not nil.
func (c *call) exec(lock *os.File) executor { return executor{path: c.args.Path, file: lock} }

// holder returns the newest record of a NIC that matches, or nil if there is none.
func (c *call) holder(is func(nic.Identity) bool) (*record, error) {
	records, broken, err := c.store.list()
	if err != nil {
		return nil, err
	}
	for _, err := range broken {
		c.log.Warn("Cannot read an attachment record", "error", err)
	}
	var newest *record
	for _, r := range records {
		if is(r.NIC) && (newest == nil || r.Recorded > newest.Recorded) {
			newest = r
		}
	}
	return newest, nil
}

// ipam calls the user's IPAM plugin, if one is configured. The static IPAM plugin that is used otherwise needs only
// ADD.
func (c *call) ipam(ctx context.Context, verb string) error {
	if c.conf.ipamType == "" {
		return nil
	}
	conf, err := c.conf.forSubPlugin("", nil)
	if err == nil {
		_, err = c.exec(nil).run(ctx, verb, c.conf.ipamType, conf)
	}
	return err
}
