// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package xdpguard

import (
	"errors"
	"fmt"

	"github.com/cilium/ebpf/btf"

	"github.com/cilium/networkdriver/pkg/kernel/btfmember"
)

// layout has the offsets that the program reads, which differ between kernels.
type layout struct {
	sk          int16 // in struct socket
	family, net int16 // in struct sock
	cookie      int16 // in struct net
}

// layoutOf follows the types from the hook's first parameter, as the verifier does. A kernel's BTF can have several
// structures of one name.
func layoutOf(kernel *btf.Spec) (layout, error) {
	var function *btf.Func
	if err := kernel.TypeByName(hook, &function); err != nil {
		return layout{}, fmt.Errorf("find %s in the kernel's BTF: %w", hook, err)
	}
	signature, ok := function.Type.(*btf.FuncProto)
	if !ok || len(signature.Params) == 0 {
		return layout{}, fmt.Errorf("the kernel's %s has no parameters", hook)
	}
	sk, err := follow(signature.Params[0].Type, "sk")
	if err != nil {
		return layout{}, err
	}
	family, err := follow(sk.Type, "__sk_common", "skc_family")
	if err != nil {
		return layout{}, err
	}
	net, err := follow(sk.Type, "__sk_common", "skc_net", "net")
	if err != nil {
		return layout{}, err
	}
	cookie, err := follow(net.Type, "net_cookie")
	if err != nil {
		return layout{}, err
	}
	offset := func(m btf.Member) int16 { return int16(m.Offset.Bytes()) }
	return layout{offset(sk), offset(family), offset(net), offset(cookie)}, nil
}

// follow returns a member of the structure that the pointer points to. The path leads through nested structures.
func follow(pointer btf.Type, path ...string) (found btf.Member, _ error) {
	p, ok := btf.UnderlyingType(pointer).(*btf.Pointer)
	if !ok {
		return found, errors.New("the kernel's BTF has no pointer to a structure with " + path[0])
	}
	found.Type = p.Target
	for _, name := range path {
		inner, ok := btfmember.Find(found.Type, name)
		if !ok {
			return btf.Member{}, errors.New("the kernel's BTF lacks the member " + name)
		}
		found.Offset = found.Offset + inner.Offset
		found.Type = inner.Type
	}
	return found, nil
}
