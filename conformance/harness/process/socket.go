package process

import (
	"encoding/binary"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

// Socket is the kernel's name of a socket, as the links in /proc/PID/fd show it.
type Socket string

// socketID is struct inet_diag_sockid of sock_diag(7). Ports and addresses are in network order.
type socketID struct {
	SourcePort, DestinationPort [2]byte
	Source, Destination         [16]byte
	Interface                   uint32
	Cookie                      [2]uint32
}

// socketQuery is a netlink message with struct inet_diag_req_v2.
type socketQuery struct {
	Header                 unix.NlMsghdr
	Family, Protocol, _, _ uint8
	States                 uint32
	ID                     socketID
}

// socketAnswer is a netlink message with struct inet_diag_msg.
type socketAnswer struct {
	Header                                      unix.NlMsghdr
	Family, State, Timer, Retransmissions       uint8
	ID                                          socketID
	Expires, ReadQueue, WriteQueue, User, Inode uint32
}

// CallerOf finds the other end of a connection that was accepted on 127.0.0.1. It is empty if the caller has closed it.
//
// It asks the kernel for that one socket. /proc/net/tcp has the same, but takes ten milliseconds to read, and members that are cut off
// connect many times a second.
func CallerOf(accepted net.Conn) Socket {
	const all = ^uint32(0)
	query := socketQuery{Family: unix.AF_INET, Protocol: unix.IPPROTO_TCP, States: all, ID: socketID{Cookie: [2]uint32{all, all}}}
	query.Header = unix.NlMsghdr{Len: uint32(binary.Size(query)), Type: unix.SOCK_DIAG_BY_FAMILY, Flags: unix.NLM_F_REQUEST}
	from, to := accepted.RemoteAddr().(*net.TCPAddr), accepted.LocalAddr().(*net.TCPAddr)
	binary.BigEndian.PutUint16(query.ID.SourcePort[:], uint16(from.Port))
	binary.BigEndian.PutUint16(query.ID.DestinationPort[:], uint16(to.Port))
	copy(query.ID.Source[:], from.IP.To4())
	copy(query.ID.Destination[:], to.IP.To4())

	answer, err := query.ask()
	if err != nil || answer.Header.Type != unix.SOCK_DIAG_BY_FAMILY || answer.Inode == 0 {
		return ""
	}
	return Socket(fmt.Sprintf("socket:[%d]", answer.Inode))
}

func (q socketQuery) ask() (answer socketAnswer, err error) {
	kernel, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return answer, err
	}
	defer unix.Close(kernel)

	message, err := binary.Append(nil, binary.NativeEndian, q)
	if err != nil {
		return answer, err
	}
	if _, err := unix.Write(kernel, message); err != nil {
		return answer, err
	}
	message = make([]byte, 4096)
	length, err := unix.Read(kernel, message)
	if err != nil {
		return answer, err
	}
	_, err = binary.Decode(message[:length], binary.NativeEndian, &answer)
	return answer, err
}

// Holds tells whether the process has the socket open. It may be asked of nil.
func (p *Process) Holds(socket Socket) bool {
	return socket != "" && slices.Contains(p.Sockets(), socket)
}

// Sockets are those that the process has open. It may be asked of nil.
func (p *Process) Sockets() (sockets []Socket) {
	if !p.Alive() {
		return nil
	}
	found, err := procfs.NewProc(p.PID())
	if err != nil {
		return nil
	}
	// A process that has just ended has none.
	open, _ := found.FileDescriptorTargets()
	for _, target := range open {
		if strings.HasPrefix(target, "socket:") {
			sockets = append(sockets, Socket(target))
		}
	}
	return sockets
}
