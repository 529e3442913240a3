// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package cdi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	kubetypes "k8s.io/apimachinery/pkg/types"
	specs "tags.cncf.io/container-device-interface/specs-go"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/crashpoint"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/containerfiles"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/containerfiles/gatehook"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// Params are the dependencies of [Files].
type Params struct {
	Logger *slog.Logger
	// Dir is the directory in which the runtime reads CDI spec files. It is created if necessary.
	Dir string
	// Driver is the driver's name.
	Driver string
	// Hook is the path of the gate hook program, which must be the same on the node and in the agent's container. If it
	// is empty, no hook is used.
	Hook string
	// GateDir is the directory on the node for the files that the gate hook reads.
	GateDir string
	// HookBlocks reports whether a container that waits in the hook holds up other pods, and therefore waits only
	// briefly. It may be nil.
	HookBlocks func() bool
}

// Files manages the CDI spec files of a driver's claims. There is one file for each claim whose gate is open.
type Files struct {
	Params
	vendor string

	mu sync.Mutex // guards the fields below, and the files
	// open lists the gates that should be open.
	open map[kubetypes.UID]*openGate
	// files has one group of files per claim UID.
	files *containerfiles.Set
	// hookErr is why containers start without the gate hook.
	hookErr error
	// resolved means that the runtime was seen to resolve CDI devices. unresolved is set if the runtime was seen to
	// ignore them.
	resolved   bool
	unresolved error
	// changed is notified when the result of State changes.
	changed concurrency.Signal
}

// openGate holds the contents of an open gate's files.
type openGate struct {
	sandbox string
	// hooked is the CDI spec with the gate hook.
	hooked []byte
	// fallback is the CDI spec for when the hook is unusable. It has no hook, unless the claim has a clock.
	fallback []byte
	// exposed is [Gate.Exposed].
	exposed []Exposed
	// place is the file that the gate hook reads.
	place []byte
	// early is true while only the CDI spec exists. See [Files.OpenEarly].
	early bool
}

// NewFiles returns the files of the driver's claims.
func NewFiles(p Params) *Files {
	f := &Files{Params: p, vendor: vendor(p.Driver), open: map[kubetypes.UID]*openGate{}}
	f.files = containerfiles.NewSet(p.Logger, f.changed.Notify)
	return f
}

// Gate describes which containers may start: those that list one of the claim's requests and are in the sandbox that
// has the claim's devices.
type Gate struct {
	Claim    kubetypes.UID
	Requests []string
	// Sandbox is the runtime's ID of the sandbox, and NetNS is the path of its network namespace.
	Sandbox, NetNS string
	// Exposed lists the devices that a userspace driver opens through device files, such as VFIO and RDMA devices.
	Exposed []Exposed
	// Hardware lists the claim's hardware devices whose only interface was moved into the sandbox.
	Hardware []gatehook.BusDevice
	// Bonds lists the members of each bond, which are not in Hardware.
	Bonds [][]gatehook.BusDevice
	// ClaimName and Pod are the namespace/name of the claim and of the pod that has its devices. They are used only in
	// messages.
	ClaimName, Pod string

	// clocks is set by [AddClock].
	clocks []Clock
}

// Exposed is a device that a userspace driver opens, together with its request.
type Exposed struct {
	Request string
	// PodClaim is the claim's name in the pod spec, or the name of the extended resource that the pod requests instead.
	PodClaim string
	types.Exposure
}

// OpenGate allows containers that list one of the claim's requests to start, and gives them a [Marker] with the sandbox
// that has the devices. If the files cannot be written, [Files.Repair] retries until [Files.CloseGate].
func (f *Files) OpenGate(g Gate) error {
	o, err := f.contents(g)
	if err != nil {
		f.CloseGate(g.Claim)
		return fmt.Errorf("build the CDI spec of claim %s: %w", g.Claim, err)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.findHook()
	if before := f.open[g.Claim]; before != nil && before.early {
		// Waiting containers start as soon as the hook's file exists. By then, [Files.WasOpened] must be true.
		if err := f.files.Write(string(g.Claim), f.specFile(g.Claim, o.hooked)); err != nil {
			return err
		}
	}
	f.open[g.Claim] = o
	crashpoint.Here(crashpoint.CDIBefore)
	err = f.write(g.Claim, o)
	crashpoint.Here(crashpoint.CDIAfter)
	return err
}

// CloseGate blocks new containers that list the claim. It returns no error, because a failure must not keep the devices
// from being released. [Files.State] reports the failure, and [Files.Repair] retries.
func (f *Files) CloseGate(claim kubetypes.UID) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.open, claim)
	// The spec is removed first. If the runtime has already read it, the hook finds no file and rejects the container.
	_ = f.files.Remove(string(claim), f.hookFile(claim, nil), f.specFile(claim, nil))
}

// WasOpened reports whether the claim's spec file on disk allows containers of the sandbox to start. A previous run of
// the agent may have written the file.
func (f *Files) WasOpened(claim kubetypes.UID, sandbox string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	content, err := os.ReadFile(f.path(claim))
	if err != nil {
		return false
	}
	spec := specs.Spec{}
	if err := json.Unmarshal(content, &spec); err != nil {
		return false
	}
	return slices.ContainsFunc(spec.Devices, func(d specs.Device) bool {
		return slices.Contains(MarkersIn(d.ContainerEdits.Env), Marker{claim, sandbox})
	})
}

// write writes the claim's files. The hook's file comes first, so that the hook never runs without it. The caller must
// hold f.mu.
func (f *Files) write(claim kubetypes.UID, o *openGate) error {
	if o.early {
		return f.files.Write(string(claim), f.specFile(claim, o.hooked))
	}
	if o.hooked == nil || f.hookErr != nil {
		return f.files.Write(string(claim), f.specFile(claim, o.fallback))
	}
	return f.files.Write(string(claim), f.hookFile(claim, o.place), f.specFile(claim, o.hooked))
}

// CloseOtherGates closes the gates of all claims except the given ones. Such gates are left by an agent that was
// killed, or by a previous boot if the directory is persistent.
func (f *Files) CloseOtherGates(claims []kubetypes.UID) {
	for _, claim := range append(f.claimsWithSpec(), f.claimsIn(f.GateDir, "", gatehook.Suffix)...) {
		if !slices.Contains(claims, claim) {
			f.CloseGate(claim)
		}
	}
}

// RemoveSpecs removes the CDI spec files of a driver that has no agent any more.
func RemoveSpecs(log *slog.Logger, dir, driver string) (err error) {
	f := NewFiles(Params{Logger: log, Dir: dir, Driver: driver})
	for _, claim := range f.claimsWithSpec() {
		err = errors.Join(err, os.Remove(f.path(claim)))
	}
	return err
}

func (f *Files) claimsWithSpec() []kubetypes.UID {
	prefix, suffix, _ := strings.Cut(filepath.Base(f.path("*")), "*")
	return f.claimsIn(f.Dir, prefix, suffix)
}

// claimsIn returns the claims that have a file named prefix + UID + suffix in dir.
func (f *Files) claimsIn(dir, prefix, suffix string) (claims []kubetypes.UID) {
	f.mu.Lock()
	defer f.mu.Unlock()
	names, err := f.files.List(dir)
	if err != nil {
		f.Logger.Error("Cannot list the gate files that a previous run of the agent may have left", "error", err)
	}
	for _, name := range names {
		claim, ours := strings.CutPrefix(name, prefix)
		claim, isSpec := strings.CutSuffix(claim, suffix)
		// Skip the metadata specs that kubeletplugin writes for a driver that is named "<our name>-claim".
		if ours && isSpec && !strings.HasPrefix(claim, "metadata_") {
			claims = append(claims, kubetypes.UID(claim))
		}
	}
	return claims
}

// Run repairs the files periodically until the context is done.
func (f *Files) Run(ctx context.Context) error {
	f.files.RepairLoop(ctx, f.Repair)
	return nil
}

// Repair retries failed writes and removals, and restores files that someone else changed.
func (f *Files) Repair() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.findHook()
	f.files.Repair()
}
