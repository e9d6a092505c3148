// Spends three quarters of its CPU time in hot(), and exits after five minutes.
public class Hot {
    static volatile long sink;
    static volatile Object kept;

    static void hot() { for (int i = 0; i < 600_000; i++) sink += i; }
    static void cold() { for (int i = 0; i < 200_000; i++) sink += i; }

    public static void main(String[] arguments) {
        System.out.println("ready");
        for (long start = System.nanoTime(); System.nanoTime() - start < 300_000_000_000L; ) {
            hot();
            cold();
            kept = new byte[100_000];
        }
    }
}
