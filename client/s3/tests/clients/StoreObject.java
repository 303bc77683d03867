import software.amazon.awssdk.core.sync.RequestBody;
import software.amazon.awssdk.http.apache.ApacheHttpClient;
import software.amazon.awssdk.services.s3.S3Client;

/** Stores an object in a bucket. The SDK compares the ETag with the MD5 sum of what it has sent. */
public class StoreObject {
    public static void main(String[] arguments) {
        try (S3Client s3 = S3Client.builder().forcePathStyle(true).httpClientBuilder(ApacheHttpClient.builder()).build()) {
            s3.putObject(request -> request.bucket(arguments[0]).key("from-java"), RequestBody.fromString("content"));
        }
    }
}
