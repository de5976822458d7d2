// A driver for H2's MVStore, on the JVM. With the argument `sync`, it syncs each commit.
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.Map;
import org.h2.mvstore.MVStore;

public class MvStore {
    public static void main(String[] arguments) throws Exception {
        MVStore store = MVStore.open(System.getenv("SPLITBRAIN_DATA") + "/data");
        Map<String, String> values = store.openMap("values");
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
        System.out.println("ok");
        for (String line; (line = input.readLine()) != null; ) {
            String[] words = line.split(" ");
            if (words[0].equals("set")) {
                values.put(words[1], words[2]);
                store.commit();
                if (arguments[0].equals("sync")) store.sync();
            }
            System.out.println("ok " + values.getOrDefault(words[1], "-"));
        }
    }
}
