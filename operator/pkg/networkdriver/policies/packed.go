// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package policies

import (
	"crypto/sha256"
	"encoding/json"
	"iter"
	"strings"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

// The peers of the namespaces' sets can be namespaces times pods. The operator needs only their addresses, and to know
// whether they have changed. Its cache therefore has one entry for all peers of such a set: Address lists the addresses,
// and Pod, which no real peer of a namespace has, is a digest.

// packedSpec returns a set's spec as the cache has it. It leaves an owner set, and one that is packed already, as it is.
func packedSpec(set *peerSet) v2alpha1.CiliumNetworkDriverPeerSetSpec {
	spec := set.Spec
	if spec.Namespace == "" || len(spec.Peers) == 0 || spec.Peers[0].Pod != "" {
		return spec
	}
	addresses := make([]string, len(spec.Peers))
	digest := sha256.New()
	for i, peer := range spec.Peers {
		addresses[i] = peer.Address
	}
	_ = json.NewEncoder(digest).Encode(spec.Peers) // Neither the encoding nor the digest can fail.
	spec.Peers = []v2alpha1.PolicyPeer{{Address: strings.Join(addresses, " "), Pod: string(digest.Sum(nil))}}
	return spec
}

// packPeerSet is a cache transform.
func packPeerSet(object any) (any, error) {
	if set, ok := object.(*peerSet); ok {
		set.Spec = packedSpec(set)
		set.ManagedFields = nil
	}
	return object, nil
}

// addressesOf iterates over the addresses of a peer, which may be a packed one.
func addressesOf(peer v2alpha1.PolicyPeer) iter.Seq[string] { return strings.FieldsSeq(peer.Address) }
