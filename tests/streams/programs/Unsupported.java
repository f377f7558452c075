import java.io.DataInputStream;
import java.io.IOException;
import java.net.Socket;
import java.nio.ByteBuffer;
import org.apache.kafka.common.message.ProduceRequestData;
import org.apache.kafka.common.protocol.ApiKeys;
import org.apache.kafka.common.protocol.Errors;
import org.apache.kafka.common.requests.AbstractResponse;
import org.apache.kafka.common.requests.ApiVersionsResponse;
import org.apache.kafka.common.requests.RequestHeader;
import org.apache.kafka.common.requests.RequestUtils;

/**
 * Sends an empty request of every call and version that a broker of Kafka has, and that the one at the given address does not offer.
 * Prints for each: KEY VERSION, and whether the whole response was decoded and has the error UNSUPPORTED_VERSION.
 */
public class Unsupported {
    public static void main(String[] words) throws IOException {
        var address = words[0].split(":");
        try (var socket = new Socket(address[0], Integer.parseInt(address[1]))) {
            var first = new RequestHeader(ApiKeys.API_VERSIONS, (short) 0, "by-hand", 1);
            var offered = (ApiVersionsResponse) AbstractResponse.parseResponse(exchange(socket, first), first);
            for (var api : ApiKeys.brokerApis()) {
                // Its refusal has version 0, whatever was asked.
                if (api == ApiKeys.API_VERSIONS) {
                    continue;
                }
                var offer = offered.apiVersion(api.id);
                for (short version : api.allVersions()) {
                    if (offer == null || version < offer.minVersion() || version > offer.maxVersion()) {
                        var header = new RequestHeader(api, version, "by-hand", 1);
                        System.out.println(api.id + " " + version + " " + isRefusal(exchange(socket, header), header));
                    }
                }
            }
        }
    }

    static ByteBuffer exchange(Socket socket, RequestHeader header) throws IOException {
        var body = header.apiKey().messageType.newRequest();
        if (body instanceof ProduceRequestData produce) {
            produce.setAcks((short) 1);
        }
        var request = RequestUtils.serialize(header.data(), header.headerVersion(), body, header.apiVersion());
        socket.getOutputStream().write(ByteBuffer.allocate(4 + request.remaining()).putInt(request.remaining()).put(request).array());
        var input = new DataInputStream(socket.getInputStream());
        return ByteBuffer.wrap(input.readNBytes(input.readInt()));
    }

    static boolean isRefusal(ByteBuffer frame, RequestHeader header) {
        try {
            var errors = AbstractResponse.parseResponse(frame, header).errorCounts();
            return !frame.hasRemaining() && errors.containsKey(Errors.UNSUPPORTED_VERSION);
        } catch (RuntimeException undecodable) {
            return false;
        }
    }
}
