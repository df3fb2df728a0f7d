/* The C library, for the tests that all clients share: see README.md. */
#include <stdio.h>

#include "tidings.h"

int main(int count, char **arguments) {
    char key[64];
    if (count != 3) return 2;
    while (scanf("%63s", key) == 1) {
        struct tidings_answer answer;
        enum tidings_result result = tidings_emit(arguments[2], "Told", key, NULL, &answer);
        if (result != TIDINGS_KEPT && result != TIDINGS_WAITING) {
            fprintf(stderr, "%s\n", answer.why);
            return 1;
        }
        while (tidings_flush() > 0) continue;
        printf("%s\n", key);
        fflush(stdout);
    }
    return 0;
}
