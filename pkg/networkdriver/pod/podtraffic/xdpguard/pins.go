// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package xdpguard

import (
	"errors"
	"os"
	"path/filepath"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/link"
	"golang.org/x/sys/unix"
)

// The pins keep the program attached while no agent runs. Their directory is not below Cilium's, which Cilium cleans.
const (
	pinDir  = "cilium-network-driver"
	linkPin = "deny-xdp"
	mapPin  = "deny-xdp-namespaces"
)

// NodeBPFFS is the node's BPF file system as a container with the host's PIDs and SYS_PTRACE sees it. Unlike a volume,
// this path follows a later mount without mount propagation, for whose lack a runtime would refuse the container.
const NodeBPFFS = "/proc/1/root/sys/fs/bpf"

var errNoBPFFS = errors.New("it finds no BPF file system at the node's /sys/fs/bpf")

// findPinDir returns the pins' directory in the first of the paths that is a BPF file system. The agent mounts none:
// a mount in its container would end with that container.
func findPinDir(paths []string) (string, error) {
	for _, path := range paths {
		var fs unix.Statfs_t
		if unix.Statfs(path, &fs) == nil && uint32(fs.Type) == unix.BPF_FS_MAGIC {
			return filepath.Join(path, pinDir), nil
		}
	}
	return "", errNoBPFFS
}

// adopt returns the program that an earlier agent has pinned, and the listings by cookie.
func adopt(dir string) (*program, map[uint64]listing, error) {
	attached, err := link.LoadPinnedLink(filepath.Join(dir, linkPin), nil)
	if err != nil {
		return nil, nil, err
	}
	namespaces, err := ebpf.LoadPinnedMap(filepath.Join(dir, mapPin), nil)
	if err != nil {
		return nil, nil, errors.Join(err, attached.Close())
	}
	var (
		p        = &program{link: attached, namespaces: namespaces}
		listings = map[uint64]listing{}
		entries  = namespaces.Iterate()
		cookie   uint64
		l        listing
	)
	for entries.Next(&cookie, &l) {
		listings[cookie] = l
	}
	if err := entries.Err(); err != nil {
		p.close()
		return nil, nil, err
	}
	return p, listings, nil
}

// hasPins reports whether the directory holds a program.
func hasPins(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, linkPin))
	return err == nil
}

// pin replaces whatever the directory holds. The link comes last, so that its pin implies that of the map.
func (p *program) pin(dir string) error {
	// The library skips a pin that it has made before, even if someone has removed it since.
	if err := errors.Join(p.link.Unpin(), p.namespaces.Unpin(), unpin(dir)); err != nil {
		return err
	}
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	if err := p.namespaces.Pin(filepath.Join(dir, mapPin)); err != nil {
		return err
	}
	return p.link.Pin(filepath.Join(dir, linkPin))
}

// Unpin detaches the program that an agent has left in the first of the paths that is a BPF file system.
func Unpin(bpffs ...string) error {
	dir, err := findPinDir(bpffs)
	if errors.Is(err, errNoBPFFS) {
		return nil
	}
	return unpin(dir)
}

// unpin removes the pins and their directory.
func unpin(dir string) error {
	for _, name := range []string{linkPin, mapPin, ""} {
		if err := os.Remove(filepath.Join(dir, name)); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	return nil
}
