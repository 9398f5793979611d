/* Restricts the static agent's host lookups to /etc/hosts and DNS, which are built into glibc.
 *
 * For any other source in nsswitch.conf, a static glibc loads the host's module and a second C library,
 * and can crash in them. static.toml passes this file to the compiler that links the agent. */
#include <nss.h>

__attribute__((constructor)) static void use_built_in_sources(void) {
    __nss_configure_lookup("hosts", "files dns");
}
