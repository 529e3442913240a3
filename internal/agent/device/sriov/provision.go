// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package sriov

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

const (
	// retryInterval is the minimum time between attempts to create VFs after the kernel refused.
	retryInterval = 30 * time.Second
	// hangLimit is how long a PF's driver may block before that is reported. Some cards take seconds to create many
	// VFs.
	hangLimit = 5 * time.Second
)

// PFWork tracks the creation of VFs on the node's PFs, with one goroutine for each PF. It outlives the manager that
// started a goroutine, because access to sriov_numvfs blocks on the PF's driver and cannot be canceled.
type PFWork struct {
	// changed is signaled when the state of a PF has changed.
	changed chan struct{}

	mu  sync.Mutex // guards pfs and, unless noted otherwise, the fields of each pfState
	pfs map[string]*pfState
}

// NewPFWork returns an empty PFWork.
func NewPFWork() *PFWork {
	return &PFWork{changed: make(chan struct{}, 1), pfs: map[string]*pfState{}}
}

// notify tells the running manager to scan again.
func (w *PFWork) notify() {
	select {
	case w.changed <- struct{}{}:
	default:
	}
}

// pfState is the provisioning state of one configured PF.
type pfState struct {
	// since is when the PF's goroutine started, or zero if none is running. want is the number of VFs that it is to
	// create.
	since time.Time
	want  int
	// found is the problem that the last goroutine found for want VFs.
	found finding

	// Only the PF's goroutine uses the following fields.

	// applied records the last successful application of vfCount.
	applied application
	failed  failure
}

// application records that a provisioner has applied a vfCount to a PF. Each configuration has its own provisioner. A
// new ifindex at the same address means that the PF's driver has restarted and lost its VFs.
type application struct {
	by    *provisioner
	count int
	addr  string
	index int
}

// finding names a field of a PF's configuration that cannot be applied, and why. It is zero if there is no problem.
type finding struct{ field, message string }

type failure struct {
	of      application
	retryAt time.Time
	finding
}

// provisioner creates VFs on the configured PFs that have none. It never changes a nonzero number, because that
// requires removing all VFs, including those in use. It also respects an administrator who changes the number later:
// vfCount is applied again only after the PF's driver restarts, the configuration changes or the agent restarts.
type provisioner struct {
	log    *slog.Logger
	sysfs  sysfs
	kernel kernel
	ifaces []v2alpha1.SRIOVDeviceConfig
	work   *PFWork
	// write writes a sysfs attribute.
	write func(path, value string) error
}

// provision starts creating the missing VFs of every PF, and returns the problems known so far. It does not wait for
// any PF.
func (p *provisioner) provision(ctx context.Context) []types.Problem {
	var problems []types.Problem
	for i, iface := range p.ifaces {
		if f := p.begin(ctx, iface.IfName, int(iface.VfCount)); f.message != "" {
			problems = append(problems, types.Problem{Field: fmt.Sprintf("sriov.ifaces[%d].%s", i, f.field), Message: f.message})
		}
	}
	return problems
}

// begin starts a goroutine for the PF unless one is running, and returns the PF's known problem.
func (p *provisioner) begin(ctx context.Context, name string, want int) finding {
	p.work.mu.Lock()
	defer p.work.mu.Unlock()
	pf := p.work.pfs[name]
	if pf == nil {
		pf = &pfState{}
		p.work.pfs[name] = pf
	}
	if !pf.since.IsZero() && time.Since(pf.since) >= hangLimit {
		pf.found = finding{"vfCount", fmt.Sprintf("PF %s: its driver has not answered for more than %s and cannot be interrupted; "+
			"check dmesg, and reboot the node if this persists; other PFs keep working", name, hangLimit)}
		return pf.found
	}
	known := finding{}
	if pf.want == want {
		known = pf.found
	}
	if pf.since.IsZero() {
		pf.since, pf.want = time.Now(), want
		go p.run(ctx, name, pf, want)
	}
	return known
}

// run provisions one PF and stores the result.
func (p *provisioner) run(ctx context.Context, name string, pf *pfState, want int) {
	found := p.provisionPF(ctx, pf, name, want)
	p.work.mu.Lock()
	defer p.work.mu.Unlock()
	if found != pf.found {
		p.work.notify()
	}
	pf.found, pf.since = found, time.Time{}
}

// provisionPF creates the PF's VFs if that is allowed, and returns the problem if it cannot.
func (p *provisioner) provisionPF(ctx context.Context, pf *pfState, name string, want int) finding {
	if err := nic.ValidateName(name); err != nil {
		return finding{"ifName", err.Error()}
	}
	if want < 0 {
		return finding{"vfCount", fmt.Sprintf("PF %s: %d VFs are wanted, but the number must not be negative", name, want)}
	}
	dir := filepath.Join(p.sysfs.root, "class/net", name)
	if _, err := os.Stat(dir); err != nil {
		if errors.Is(err, fs.ErrNotExist) {
			return finding{"ifName", fmt.Sprintf("PF %s: the node has no interface of this name", name)}
		}
		return finding{"ifName", fmt.Sprintf("PF %s: %v", name, err)}
	}
	limit, err := readInt(filepath.Join(dir, "device/sriov_totalvfs"))
	if err != nil {
		if errors.Is(err, fs.ErrNotExist) {
			return finding{"ifName", fmt.Sprintf("PF %s: the interface is not an SR-IOV physical function (it has no device/sriov_totalvfs)", name)}
		}
		return finding{"ifName", fmt.Sprintf("PF %s: read the limit of VFs: %v", name, err)}
	}
	have, err := readInt(filepath.Join(dir, "device/sriov_numvfs"))
	if err != nil {
		return finding{"ifName", fmt.Sprintf("PF %s: read the number of VFs: %v", name, err)}
	}
	present, err := p.application(dir, want)
	switch {
	case err != nil:
		return finding{"ifName", fmt.Sprintf("PF %s: %v", name, err)}
	case want > limit:
		return finding{"vfCount", fmt.Sprintf("PF %s: %d VFs are wanted, it supports at most %d (sriov_totalvfs)", name, want, limit)}
	case have == want:
		pf.applied, pf.failed = present, failure{}
		return finding{}
	case have != 0:
		return finding{"vfCount", fmt.Sprintf("PF %s: %d VFs are wanted and it has %d, which are left as they are: "+
			"changing the count requires removing all of them first", name, want, have)}
	case pf.applied == present:
		return finding{"vfCount", fmt.Sprintf("PF %s: %d VFs are wanted and it has 0, because something else removed them: "+
			"they are recreated when the manager's configuration changes or the agent restarts", name, want)}
	case ctx.Err() != nil:
		return finding{}
	case pf.failed.of == present && time.Now().Before(pf.failed.retryAt):
		return pf.failed.finding
	}
	if err := p.makeVFs(dir, present.index, want); err != nil {
		pf.failed = failure{present, time.Now().Add(retryInterval), finding{"vfCount",
			fmt.Sprintf("PF %s: making %d VFs (its limit is %d) failed: %v%s", name, want, limit, err, likelyCause(err))}}
		return pf.failed.finding
	}
	pf.applied, pf.failed = present, failure{}
	p.log.Info("Made SR-IOV VFs", "pf", name, "vfs", want)
	p.work.notify()
	return finding{}
}

// application identifies the application of count to the PF whose interface has the sysfs directory dir.
func (p *provisioner) application(dir string, count int) (application, error) {
	target, err := os.Readlink(filepath.Join(dir, "device"))
	if err != nil {
		return application{}, err
	}
	index, err := readInt(filepath.Join(dir, "ifindex"))
	return application{by: p, count: count, addr: filepath.Base(target), index: index}, err
}

// makeVFs sets the PF up first and leaves it up. With some drivers, a VF that is created while its PF is down never
// works.
func (p *provisioner) makeVFs(dir string, index, count int) error {
	if err := p.kernel.SetUp(index); err != nil {
		return fmt.Errorf("set it up: %w", err)
	}
	return p.write(filepath.Join(dir, "device/sriov_numvfs"), strconv.Itoa(count))
}

// likelyCause explains to the user what the errors of sriov_enable (drivers/pci/iov.c) usually mean.
func likelyCause(err error) string {
	switch {
	case errors.Is(err, unix.ENOMEM), errors.Is(err, unix.ENOSPC):
		return "; the firmware has likely reserved too little address space or too few bus numbers: " +
			"turn SR-IOV on in the firmware's setup, or boot with pci=realloc,assign-busses"
	case errors.Is(err, unix.EBUSY):
		return "; someone else likely changes the PF's VFs"
	case errors.Is(err, unix.EROFS), errors.Is(err, unix.EACCES):
		return "; the agent needs sysfs mounted writable"
	case errors.Is(err, unix.ENOENT), errors.Is(err, unix.EOPNOTSUPP), errors.Is(err, unix.ENOSYS):
		return "; the PF's driver likely does not support VFs"
	}
	return ""
}
