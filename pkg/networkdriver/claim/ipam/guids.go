// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ipam

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"strconv"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/client-go/rest"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/client"
	"github.com/cilium/networkdriver/pkg/problem"
)

const (
	// blindGUIDTries is how many blocks are tried before those of all nodes are listed. Only a crowded range needs the
	// list.
	blindGUIDTries = 8
	// guidTimeout is shorter than the time after which the PF's driver would be blamed for the wait.
	guidTimeout = 30 * time.Second
)

// GUIDBlocks reserves the blocks of InfiniBand GUIDs of one node. A block is an object that Create makes unique, so
// agents need neither a watch nor the operator.
type GUIDBlocks struct {
	client rest.Interface
	node   string
}

// NewGUIDBlocks returns the blocks of a node. It sends no request.
func NewGUIDBlocks(config *rest.Config, node string) (GUIDBlocks, error) {
	custom, _, err := client.NewCustom(config)
	return GUIDBlocks{custom, node}, err
}

// Reserve implements [types.Node.ReserveGUIDs].
func (b GUIDBlocks) Reserve(ctx context.Context, from v2alpha1.GUIDRange, pfAddr string, firstVF int) (uint64, error) {
	first, count, err := from.Blocks()
	if err != nil {
		return 0, err
	}
	ctx, cancel := context.WithTimeout(ctx, guidTimeout)
	defer cancel()
	owner := v2alpha1.CiliumNetworkDriverGUIDBlockSpec{Node: b.node, PF: pfAddr, FirstVF: int32(firstVF)}
	own, err := b.list(ctx, fields.OneTermEqualSelector("spec.node", b.node))
	if err != nil {
		return 0, err
	}
	for _, block := range own {
		guid, err := strconv.ParseUint(block.Name, 16, 64)
		if err == nil && block.Spec == owner && guid >= first && (guid-first)/v2alpha1.GUIDsPerBlock < count {
			return guid, nil
		}
	}
	return b.create(ctx, owner, first, count)
}

// create starts at a block that depends on the owner, so that nodes that boot together rarely try the same one.
func (b GUIDBlocks) create(
	ctx context.Context, owner v2alpha1.CiliumNetworkDriverGUIDBlockSpec, first, count uint64,
) (uint64, error) {
	sum := sha256.Sum256(fmt.Append(nil, owner))
	start := binary.BigEndian.Uint64(sum[:]) % count
	taken := map[string]bool{}
	for try := range count {
		if try == blindGUIDTries {
			all, err := b.list(ctx, fields.Everything())
			if err != nil {
				return 0, err
			}
			for _, block := range all {
				taken[block.Name] = true
			}
		}
		guid := first + (start+try)%count*v2alpha1.GUIDsPerBlock
		name := fmt.Sprintf("%016x", guid)
		if taken[name] {
			continue
		}
		block := &v2alpha1.CiliumNetworkDriverGUIDBlock{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: owner}
		switch err := b.client.Post().Resource(v2alpha1.GUIDBlockResource).Body(block).Do(ctx).Error(); {
		case err == nil:
			return guid, nil
		case !apierrors.IsAlreadyExists(err):
			return 0, fmt.Errorf("reserve the GUID block %s: %w", name, err)
		}
	}
	return 0, problem.Errorf("all %d blocks of the range are reserved", count).
		Fix("widen it, or delete the blocks of machines that have left the fabric (kubectl get ndguid)")
}

func (b GUIDBlocks) list(ctx context.Context, selector fields.Selector,
) ([]v2alpha1.CiliumNetworkDriverGUIDBlock, error) {
	list := &v2alpha1.CiliumNetworkDriverGUIDBlockList{}
	err := b.client.Get().Resource(v2alpha1.GUIDBlockResource).Param("fieldSelector", selector.String()).Do(ctx).Into(list)
	if err != nil {
		return nil, fmt.Errorf("list GUID blocks: %w", err)
	}
	return list.Items, nil
}
