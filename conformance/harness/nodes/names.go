package nodes

import (
	"net"
	"net/netip"
	"strings"

	"golang.org/x/net/dns/dnsmessage"
)

// The names of the judge, as the manual has them. The last is for mocks and emulators.
const (
	APIHost      = "api.internal"
	DatabaseHost = "pg.internal"
	BackendHost  = "backend.test"
)

// nameServer answers with the judge's address for the names that the judge serves, and knows no other.
type nameServer struct{ socket net.PacketConn }

func serveNames() (*nameServer, error) {
	socket, err := net.ListenPacket("udp", Gateway+":53")
	if err != nil {
		return nil, err
	}
	s := &nameServer{socket: socket}
	go s.serve()
	return s, nil
}

func (s *nameServer) close() { s.socket.Close() }

func (s *nameServer) serve() {
	buffer := make([]byte, 1500)
	for {
		length, asker, err := s.socket.ReadFrom(buffer)
		if err != nil {
			return
		}
		var query dnsmessage.Message
		if query.Unpack(buffer[:length]) != nil || len(query.Questions) != 1 {
			continue
		}
		if packet, err := answer(query).Pack(); err == nil {
			_, _ = s.socket.WriteTo(packet, asker)
		}
	}
}

func answer(query dnsmessage.Message) *dnsmessage.Message {
	question := query.Questions[0]
	reply := &dnsmessage.Message{
		Header:    dnsmessage.Header{ID: query.ID, Response: true, Authoritative: true, RecursionAvailable: true},
		Questions: query.Questions,
	}

	name := strings.TrimSuffix(strings.ToLower(question.Name.String()), ".")
	switch {
	case name != APIHost && name != DatabaseHost && name != BackendHost:
		reply.RCode = dnsmessage.RCodeNameError
	case question.Type == dnsmessage.TypeA:
		reply.Answers = []dnsmessage.Resource{{
			Header: dnsmessage.ResourceHeader{Name: question.Name, Class: dnsmessage.ClassINET},
			Body:   &dnsmessage.AResource{A: netip.MustParseAddr(Gateway).As4()},
		}}
	}
	return reply
}
