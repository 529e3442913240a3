// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package devicehealth

import (
	"context"
	"errors"
	"slices"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/discovery"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// observation is the health of all devices at one moment.
type observation struct {
	// faults holds the conditions of each device by name, at most one for each cause. A healthy device has an empty
	// list.
	faults map[string][]types.Fault
	// unknown holds the errors for devices that could not be examined. err means that conditions of any device may be
	// missing.
	unknown map[string]error
	err     error
	// examined lists the managers that had devices to examine.
	examined []types.DeviceManagerType
	// bondPeers is the result of [bondPeers].
	bondPeers map[string][]string
	// changes are closed when an input of the observation changes.
	changes [4]<-chan struct{}
}

// whyUnknown joins the distinct errors of the observation. It returns "" if there are none.
func (s *observation) whyUnknown() string {
	var reasons []string
	for _, err := range s.unknown {
		reasons = append(reasons, err.Error())
	}
	if s.err != nil {
		reasons = append(reasons, s.err.Error())
	}
	slices.Sort(reasons)
	return problem.Join(slices.Compact(reasons))
}

func (s *observation) has(device string, cause types.Cause) bool {
	return slices.ContainsFunc(s.faults[device], func(f types.Fault) bool { return f.Cause == cause })
}

func (s *observation) add(device string, faults ...types.Fault) {
	for _, fault := range faults {
		if !s.has(device, fault.Cause) {
			s.faults[device] = append(s.faults[device], fault)
		}
	}
	if s.faults[device] == nil {
		s.faults[device] = []types.Fault{}
	}
}

// examined holds the devices that one manager is to examine with their names, and then its answer.
type examined struct {
	names   []string
	devices []types.Prepared
	sources []source
	// report is that of the manager's scan, which also tells an examiner about the node, such as its default route.
	report *discovery.Report

	faults [][]types.Fault
	errs   []error
}

// source has the rows from which a device to examine was taken. Rows are immutable, so equal sources give equal devices.
type source struct {
	device     *tables.DRADevice
	allocation *tables.DRAAllocation
}

// observe examines all devices.
func (m *Monitor) observe(ctx context.Context, fresh bool) *observation {
	s := &observation{faults: make(map[string][]types.Fault, len(m.devices)), unknown: map[string]error{}}
	txn := m.DB.ReadTxn()
	devices, devicesChanged := m.Devices.AllWatch(txn)
	allocations, allocationsChanged := m.Allocations.AllWatch(txn)
	reports, reportsChanged := m.Reports.AllWatch(txn)
	quarantined, quarantineChanged := m.Quarantine()
	s.changes = [4]<-chan struct{}{devicesChanged, allocationsChanged, reportsChanged, quarantineChanged}
	if fresh {
		m.passedShares = make(sets.Set[string], len(m.passedShares))
		clear(m.answers)
	}

	skipped := map[string]types.Skipped{}
	reported := map[types.DeviceManagerType]*discovery.Report{}
	for report := range reports {
		reported[report.Manager] = report
		for _, left := range report.Skipped {
			skipped[left.Device] = left
		}
	}
	prepared := make(map[string]*tables.DRAAllocation, m.Allocations.NumObjects(txn))
	for row := range allocations {
		prepared[row.DeviceName] = row
	}
	s.bondPeers = bondPeers(prepared)
	byManager := map[types.DeviceManagerType]*examined{}
	enlist := func(manager types.DeviceManagerType, name string, device types.Prepared, from source) {
		e := byManager[manager]
		if e == nil {
			e = &examined{report: reported[manager], devices: make([]types.Prepared, 0, len(m.devices))}
			byManager[manager] = e
		}
		e.names = append(e.names, name)
		e.devices = append(e.devices, device)
		e.sources = append(e.sources, from)
	}
	inventoried := map[string]bool{}
	pfs := sets.New[string]()
	for row := range devices {
		inventoried[row.Name] = true
		pfs.Insert(device.InfoOf(row.Dev).VF.PFName)
		s.add(row.Name)
		if left := skipped[row.Name]; left.Cause != "" {
			s.add(row.Name, types.Fault{Cause: left.Cause, Of: left.Of, Message: left.Reason})
			continue
		}
		device := types.Prepared{Device: row.Dev}
		if p := prepared[row.Name]; p != nil && p.Manager == row.Manager && !p.State.Releasing() {
			device = types.Prepared{Device: p.PreparedDevice, Config: p.Config}
		}
		enlist(row.Manager, row.Name, device, source{row, prepared[row.Name]})
	}
	for name, row := range prepared {
		s.add(name)
		left, isSkipped := skipped[row.Inventoried()]
		switch {
		case inventoried[row.Inventoried()]:
		case left.Cause == types.CauseLinkMissing && isShare(row) && row.Error == "":
			// Only the parent's name is missing. A share is deleted with its parent, and then has an error.
		case left.Cause != "":
			s.add(name, types.Fault{Cause: left.Cause, Of: left.Of, Message: left.Reason})
		case row.State.Releasing(): // the interface may be in the middle of being recreated
		case isShare(row): // a share keeps working when its parent leaves the configuration
		case !isSkipped && m.Examiners[row.Manager] != nil && reported[row.Manager] != nil:
			fault := types.Fault{Cause: types.CauseLinkMissing, Of: types.OfVF, Message: "the node does not have it any more"}
			// Only a fault of the PF can evict the pod of a share.
			if row.Config.PFShare != nil && !pfs.Has(device.InfoOf(row.PreparedDevice).VF.PFName) {
				fault.Of = types.OfPF
				fault.Message = "the node does not have any VF of its PF any more"
			}
			s.add(name, fault)
		}
		s.examineLease(row)
		if row.Error != "" {
			s.add(name, failing(row))
		}
		if !isShare(row) || row.State.Releasing() {
			continue
		}
		share := types.Prepared{Device: row.PreparedDevice, Config: row.Config, Attachment: row.Attachment}
		enlist(row.Manager, name, share, source{allocation: row})
		m.examineShare(s, name, share)
	}
	for name, why := range quarantined {
		s.add(name, types.Fault{Cause: types.CauseQuarantined, Of: types.OfVF, Message: "it is quarantined: " + why})
	}

	for manager := range m.Examiners {
		if e := byManager[manager]; e != nil {
			s.addAnswer(m.examine(ctx, manager, e, fresh))
			s.examined = append(s.examined, manager)
		}
	}
	m.examinePods(s, prepared, fresh)
	s.omitInherited(prepared)
	return s
}

// examineShare adds the result of [Params.ExamineShare], which queries the kernel. A share that has passed is skipped
// until the next full examination, so that a change to one claim does not cause a query for every share.
func (m *Monitor) examineShare(s *observation, name string, share types.Prepared) {
	if m.passedShares.Has(name) {
		return
	}
	faults, err := m.ExamineShare(share)
	s.add(name, faults...)
	if err != nil {
		s.unknown[name] = err
	} else if len(faults) == 0 {
		m.passedShares.Insert(name)
	}
}

func isShare(row *tables.DRAAllocation) bool { return row.Inventoried() != row.DeviceName }

// omitInherited removes the conditions that a share has in common with its parent, because the parent's conditions are
// reported to all its pods.
func (s *observation) omitInherited(prepared map[string]*tables.DRAAllocation) {
	for name, row := range prepared {
		if faults, known := s.faults[name]; known && isShare(row) {
			s.faults[name] = slices.DeleteFunc(faults,
				func(f types.Fault) bool { return s.has(row.Inventoried(), f.Cause) })
		}
	}
}

// failing returns the condition for a device whose row has an error. The message omits the error, which can change with
// each attempt and is reported elsewhere.
func failing(row *tables.DRAAllocation) types.Fault {
	if row.State.Releasing() {
		message := problem.Sprintf("the device cannot be released").Fix("see the NodeConfig's Degraded condition for the cause")
		return types.Fault{Cause: types.CauseFailing, Of: types.OfFree, Message: message}
	}
	message := problem.Sprintf("it cannot be attached").Fix("see its claim's Ready condition for the cause")
	return types.Fault{Cause: types.CauseFailing, Of: types.OfAttach, Message: message}
}

// examine returns a manager's answer for its devices. It repeats the last answer if the devices are the same, so that a
// pod does not make the agent query the cards of other kinds of devices.
func (m *Monitor) examine(ctx context.Context, manager types.DeviceManagerType, e *examined, fresh bool) *examined {
	last := m.answers[manager]
	if last != nil && last.report == e.report && slices.Equal(last.sources, e.sources) &&
		errors.Join(last.errs...) == nil {
		return last
	}
	e.faults, e.errs = m.Examiners[manager].Examine(ctx, e.devices, fresh)
	m.answers[manager] = e
	return e
}

// addAnswer adds the conditions that a manager reports for its devices.
func (s *observation) addAnswer(e *examined) {
	for i, name := range e.names {
		if e.errs[i] != nil {
			s.unknown[name] = e.errs[i]
			delete(s.faults, name)
		} else {
			s.add(name, e.faults[i]...)
		}
	}
}
