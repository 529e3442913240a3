// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package allocation owns the life cycle of a claim on this node, from kubelet's Prepare to the release of its devices.
//
// A claim's [Phase] is never stored. It is derived from the claim's rows in the allocation table and from the journal:
//
//	           Prepare                 sandbox starts, or StepReassign
//	Absent ---------------> Prepared --------------------------------> Attached
//	  ^                      ^  |  ^                                    |  |
//	  |                      |  |  +------------ sandbox stops ---------+  |
//	  |      Prepare, or     |  |                                          |
//	  |      StepReassign    |  | Unprepare, StepReleaseOrphan,            | Unprepare
//	  |                      |  | or left over from a previous run         |
//	  |                      |  v                                          |
//	  |                      | Releasing <---------------------------------+
//	  |                      |  |
//	  |                      |  | the release succeeds (StepRelease retries it)
//	  |   claim is deleted   |  v
//	  +------------------- Released     kubelet still believes that the claim is prepared
//	  |                         |
//	  |                         | kubelet is told that Unprepare succeeded
//	  |      StepForget         v
//	  +------------------- Unprepared
//
// StepRepair corrects drift in Prepared and Attached. A device whose journal entry cannot be restored is Quarantined
// until StepRecheck can restore it, and it then continues as Prepared or Releasing.
//
// Each interface in a pod (package podinterface) has its own key in the work queue, for StepFailOver, StepLease and
// StepProbe. Those steps wait for the network without a lock, and then apply the result under the claim's lock.
//
// Calls go one way:
//
//	kubelet (Prepare, Unprepare) --> Manager --+--> admission (checks only)
//	work queue (decide) -----------> Manager --+--> executor --> devices, links, journal, IPAM, claim status, files
//	container runtime (NRI hooks) ----------------> executor
//
// Kubelet and the runtime start their own steps. Everything else goes through one work queue, where [decide] chooses
// the next step. All of them run the same executor code under the same claim locks. No step sleeps in a worker: a step
// that has to wait fails and is scheduled again, and a slow move of devices continues in the background. A claim stays
// Prepared, and no container starts, until its attach has finished. StepReassign retries an attach that has failed.
package allocation
