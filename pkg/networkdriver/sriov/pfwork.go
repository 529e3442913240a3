// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"slices"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/concurrency/panics"
)

// hangLimit is how long a PF's driver may block without adding or removing a VF before that is reported. Creating all
// VFs can take longer: an X710 needs 22 seconds for 64, and a ConnectX-6 Lx over a minute for 125.
const hangLimit = time.Minute

// PFWork tracks the configuration of the node's PFs, with one goroutine for each PF. It outlives the manager that
// started a goroutine, because access to sriov_numvfs blocks on the PF's driver and cannot be canceled.
type PFWork struct {
	// changed is signaled when the state of a PF has changed.
	changed chan struct{}
	// bootEnds is the time until which entries belong to the node's boot. It never changes.
	bootEnds time.Time

	mu  sync.Mutex          // guards pfs and, unless noted otherwise, the fields of each pfState
	pfs map[string]*pfState // keyed by PCI address
}

// NewPFWork returns an empty PFWork.
func NewPFWork() *PFWork {
	return &PFWork{changed: make(chan struct{}, 1), pfs: map[string]*pfState{}}
}

// pfState is the provisioning state of one configured PF.
type pfState struct {
	// running is true while the PF has a goroutine. want is the configuration that the last goroutine was started for.
	running bool
	want    pfConfig
	// found is the last goroutine's result for want. It is nil until a goroutine has finished.
	found []finding
	// step describes the write to sriov_numvfs that is in progress, if any.
	step string
	// vfs is the number of VFs at the last scan. progressAt is when that number changed, or when a goroutine or step
	// began.
	vfs        int
	progressAt time.Time
	// withdrawnAt is when the PF's free VFs were unpublished for a reset. It is zero unless a reset is pending.
	withdrawnAt time.Time

	// Only the PF's goroutine uses the following fields.

	// applied records the last successful application of vfCount.
	applied application
	history vfHistory
	// created, resized and raised record the last failure to create VFs, the last failure to recreate them, and the last
	// attempt to set the MTU.
	created, resized, raised attempt
	// mtuRefused is the application whose MTU is beyond the range of the PF.
	mtuRefused application
	// atCordon holds the users of subinterfaces when a change first found the node cordoned. It is nil until then.
	atCordon sets.Set[string]
	// guidFailure is the last failure to assign GUIDs. guidsComplete is true if the last attempt has succeeded.
	guidFailure   attempt
	guidsComplete bool
}

// finding is a state of a PF other than Configured. field names the field that cannot be applied, if there is one.
type finding struct {
	state          v2alpha1.PFState
	field, message string
}

// notify tells the running manager to scan again.
func (w *PFWork) notify() {
	select {
	case w.changed <- struct{}{}:
	default:
	}
}

// begin returns what is known about a PF that has the given number of VFs, or nil if nothing is known yet. Unless the
// PF already has a goroutine, begin starts one that runs apply.
func (w *PFWork) begin(t target, vfs int, apply func(*pfState) result) []finding {
	w.mu.Lock()
	defer w.mu.Unlock()
	pf := w.pfs[t.addr]
	if pf == nil {
		pf = &pfState{}
		w.pfs[t.addr] = pf
	}
	if !pf.running || pf.vfs != vfs {
		pf.vfs = vfs
		pf.progressAt = time.Now()
	}
	switch {
	case !pf.running:
		if pf.want != t.want {
			pf.want = t.want
			pf.found = nil
		}
		pf.running = true
		go panics.Guard(func() { w.finish(pf, apply(pf)) })()
	case time.Since(pf.progressAt) >= hangLimit:
		pf.found = []finding{t.failed("vfCount", "its driver has not answered or made progress for %s and cannot be "+
			"interrupted, but other PFs keep working", hangLimit).withFix("check dmesg, and reboot the node if this persists")}
		return pf.found
	case pf.step != "":
		pf.found = []finding{t.in(v2alpha1.PFChanging, "%s; %d exist", pf.step, vfs)}
		return pf.found
	case pf.want != t.want:
		return nil
	}
	return pf.found
}

// result is the outcome of one goroutine.
type result struct {
	// found always has at least one entry.
	found []finding
	// withdraw is true if the PF's free VFs must be unpublished.
	withdraw bool
}

func (w *PFWork) finish(pf *pfState, r result) {
	w.mu.Lock()
	defer w.mu.Unlock()
	withdrawn := !pf.withdrawnAt.IsZero()
	if !slices.Equal(r.found, pf.found) || r.withdraw != withdrawn || pf.step != "" {
		w.notify()
	}
	switch {
	case !r.withdraw:
		pf.withdrawnAt = time.Time{}
	case !withdrawn:
		pf.withdrawnAt = time.Now()
		time.AfterFunc(withdrawDelay, panics.Guard(w.notify))
	}
	pf.found = r.found
	pf.running = false
	pf.step = ""
}

// beginStep records that the PF's goroutine is about to write sriov_numvfs.
func (w *PFWork) beginStep(pf *pfState, step string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	pf.step = step
	pf.progressAt = time.Now()
}

// withdrawnAt returns when the free VFs of the PF at the address were unpublished for a reset, or zero.
func (w *PFWork) withdrawnAt(addr string) time.Time {
	w.mu.Lock()
	defer w.mu.Unlock()
	if pf := w.pfs[addr]; pf != nil {
		return pf.withdrawnAt
	}
	return time.Time{}
}

// keepOnly cancels the pending reset of each PF that is no longer a target.
func (w *PFWork) keepOnly(targets []target) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for addr, pf := range w.pfs {
		isTarget := slices.ContainsFunc(targets, func(t target) bool { return t.addr == addr && t.unusable == finding{} })
		if !isTarget && !pf.running && !pf.withdrawnAt.IsZero() {
			pf.withdrawnAt = time.Time{}
			pf.found = nil
			w.notify()
		}
	}
}
