// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package serviceaddress decides which pod has the addresses of a Service. It has no side effects.
//
// The operator and the agents agree in the status of one Address object, and each of their writes is conditional on
// the version that they have read. [Plan] is the operator's choice: it names a standby, and says why the holder should
// leave. [Decide] is the protocol, which each agent runs:
//
//	operator: leaveReason          standby: handshake Accepted         holder: removes the addresses,
//	    +-----------------> Planned ------------------> Accepted ---+  and then its name
//	    |                                                           v
//	  Held <------------------------------------------------------ Free <--- a holder that has lost its interface,
//	  | ^ ^     standby: becomes the holder in a new term,                   or is deselected, or is withdrawn
//	  | | |     and then adds and announces the addresses
//	  | | |
//	  | | +------------------------------------------------------------+
//	  | +---------------- Refused <--------------+                     | standby: the same after one second. The
//	  |   standby: hears the                     | holder: it has a    | holder's node joins formerNodes, until
//	  |   holder again                           | carrier, and its    | its agent has removed the addresses.
//	  |                                          | gateway answers     |
//	  +-------------------------------------> Requested ---------------+
//	      standby: three silent seconds, and it has a carrier, and its gateway answers
//
// Three rules make this safe:
//
//   - An agent adds the addresses only after its own write has made its pod the holder, and it removes them before it
//     writes that its pod no longer is. Two pods can therefore answer only on the path from Requested to Held.
//   - An agent keeps the term in which its pod took the addresses. It yields only to a status with that term or a later
//     one. An earlier term means that etcd was restored, and the pod keeps the addresses.
//   - A pod probes the addresses before it takes them, unless the holder has released them for it a moment ago. After a
//     restore, the probe finds the pod that has them, and the operator makes that pod the holder again.
package serviceaddress

import "github.com/cilium/networkdriver/api/v2alpha1"

// These are short names for the API's types.
type (
	Status = v2alpha1.ServiceAddressStatus
	Pod    = v2alpha1.ServiceAddressPod
)
