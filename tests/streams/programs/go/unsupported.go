package main

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"reflect"
	"strings"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Sends every version of every call that the broker does not offer, over one connection. Prints for each:
// KEY VERSION, and `undecodable` or the response as JSON. Each array of a request has two elements, and each string is `asked`.
func franzUnsupported(string) {
	connection := must(net.Dial("tcp", brokers[0]))
	versions := kmsg.NewPtrApiVersionsResponse()
	check(versions.ReadFrom(exchange(connection, kmsg.NewPtrApiVersionsRequest())))
	offered := map[int16]kmsg.ApiVersionsResponseApiKey{}
	for _, offer := range versions.ApiKeys {
		offered[offer.ApiKey] = offer
	}
	for key := range int16(kmsg.MaxKey + 1) {
		request := kmsg.RequestForKey(key)
		if request == nil || key == versions.Key() {
			continue
		}
		fill(reflect.ValueOf(request).Elem())
		for version := range request.MaxVersion() + 1 {
			if offer, has := offered[key]; has && offer.MinVersion <= version && version <= offer.MaxVersion {
				continue
			}
			request.SetVersion(version)
			fmt.Println(key, version, decoded(request, exchange(connection, request)))
		}
	}
}

func fill(value reflect.Value) {
	switch value.Kind() {
	case reflect.String:
		value.SetString("asked")
	case reflect.Int16, reflect.Int32, reflect.Int64:
		value.SetInt(7)
	case reflect.Pointer:
		value.Set(reflect.New(value.Type().Elem()))
		fill(value.Elem())
	case reflect.Slice:
		value.Set(reflect.MakeSlice(value.Type(), 2, 2))
		fill(value.Index(0))
		fill(value.Index(1))
	case reflect.Struct:
		for index := range value.NumField() {
			if value.Field(index).CanSet() {
				fill(value.Field(index))
			}
		}
	}
}

// Returns what follows the correlation id.
func exchange(connection net.Conn, request kmsg.Request) []byte {
	must(connection.Write(kmsg.NewRequestFormatter(kmsg.FormatterClientID("by-hand")).AppendRequest(nil, request, 1)))
	var length uint32
	check(binary.Read(connection, binary.BigEndian, &length))
	frame := make([]byte, length)
	must(io.ReadFull(connection, frame))
	return frame[4:]
}

func decoded(request kmsg.Request, body []byte) string {
	response := request.ResponseKind()
	if response.IsFlexible() {
		body = body[1:]
	}
	if response.ReadFrom(body) != nil || !bytes.Equal(response.AppendTo(nil), body) {
		return "undecodable"
	}
	return string(must(json.Marshal(response)))
}

// Makes calls as releases of Sarama do that do not ask for the broker's versions, over one connection. Prints the outcome of each.
func saramaUnsupported(string) {
	settings := saramaSettings()
	settings.Version, settings.ApiVersionsRequest = sarama.V2_7_0_0, false
	admin := must(sarama.NewClusterAdmin(brokers, settings))
	outcome := func(call string, result any) {
		fmt.Println(call, strings.Join(strings.Fields(fmt.Sprint(result)), " "))
	}

	_, err := admin.DescribeClientQuotas(nil, false)
	outcome("DescribeClientQuotas", err)
	entity := []sarama.QuotaEntityComponent{{EntityType: sarama.QuotaEntityUser, Name: "ann"}}
	outcome("AlterClientQuotas", admin.AlterClientQuotas(entity, sarama.ClientQuotasOp{Key: "producer_byte_rate", Value: 1}, false))
	deletion := []sarama.AlterUserScramCredentialsDelete{{Name: "ann", Mechanism: sarama.SCRAM_MECHANISM_SHA_256}}
	outcome("AlterUserScramCredentials", must(admin.DeleteUserScramCredentials(deletion))[0].ErrorCode)
	_, err = admin.ElectLeaders(sarama.PreferredElection, map[string][]int32{topic: {0}})
	outcome("ElectLeaders", err)

	broker := must(admin.Controller())
	details := map[string]*sarama.TopicDetail{topic: {NumPartitions: 1, ReplicationFactor: 1}}
	outcome("CreateTopics", must(broker.CreateTopics(&sarama.CreateTopicsRequest{TopicDetails: details})).TopicErrors[topic])
	outcome("DeleteTopics", must(broker.DeleteTopics(&sarama.DeleteTopicsRequest{Topics: []string{topic}})).TopicErrorCodes[topic])
	must(broker.GetMetadata(&sarama.MetadataRequest{Version: 1}))
}
