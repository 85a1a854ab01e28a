package pods

import (
	"net"
	"net/netip"
	"strings"
	"sync"

	"golang.org/x/net/dns/dnsmessage"
)

const clusterDomain = "cluster.local"

// nameServer answers for the IPv4 addresses that the judge has set, and knows no other name.
type nameServer struct {
	socket    net.PacketConn
	addresses sync.Map
}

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

func (s *nameServer) set(name string, addresses []string) {
	name = strings.ToLower(name) + "."
	if len(addresses) == 0 {
		s.addresses.Delete(name)
		return
	}
	s.addresses.Store(name, addresses)
}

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
		if packet, err := s.answer(query).Pack(); err == nil {
			_, _ = s.socket.WriteTo(packet, asker)
		}
	}
}

func (s *nameServer) answer(query dnsmessage.Message) *dnsmessage.Message {
	question := query.Questions[0]
	answer := &dnsmessage.Message{
		Header:    dnsmessage.Header{ID: query.ID, Response: true, Authoritative: true, RecursionAvailable: true},
		Questions: query.Questions,
	}

	addresses, known := s.addresses.Load(strings.ToLower(question.Name.String()))
	if !known {
		answer.RCode = dnsmessage.RCodeNameError
		return answer
	}
	if question.Type != dnsmessage.TypeA {
		return answer
	}
	for _, address := range addresses.([]string) {
		answer.Answers = append(answer.Answers, dnsmessage.Resource{
			Header: dnsmessage.ResourceHeader{Name: question.Name, Class: dnsmessage.ClassINET},
			Body:   &dnsmessage.AResource{A: netip.MustParseAddr(address).As4()},
		})
	}
	return answer
}
