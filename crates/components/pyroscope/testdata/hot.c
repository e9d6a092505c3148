// Spends three quarters of its CPU time in hot(), and exits after five minutes.
// The macros in main() select variants. Those that read the standard input continue when it is closed.
#include <pthread.h>
#include <stdio.h>
#include <sys/prctl.h>
#include <unistd.h>

volatile long sink;

__attribute__((noinline)) void hot(void) { for (int i = 0; i < 300000; i++) sink += i; }
__attribute__((noinline)) void cold(void) { for (int i = 0; i < 100000; i++) sink += i; }
__attribute__((noinline)) void work(void) { hot(); cold(); sink++; }

void *run(void *unused) { for (;;) work(); }

void *execute(void *program) {
    getchar();
    execl(program, program, "executed", NULL);
    _exit(1);
}

int main(int count, char **arguments) {
    pthread_t thread;
    alarm(300);
    puts("ready");
    fflush(stdout);
#if defined(EXIT_MAIN_THREAD)
    pthread_create(&thread, NULL, run, NULL);
    pthread_exit(NULL);
#elif defined(EXECUTE_IN_THREAD)
    if (count == 1) {
        pthread_create(&thread, NULL, execute, arguments[0]);
        pthread_join(thread, NULL);
    }
#elif defined(RENAME)
    getchar();
    prctl(PR_SET_NAME, "renamed");
#endif
    for (;;) work();
}
