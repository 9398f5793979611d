/* Puts code that an idle agent does not run behind the code that it does. The system maps the pages
   around each one that is touched, so that code of both kinds side by side is all resident.

   What is listed here runs as well as anything; it only takes memory of its own when it does. A name
   that matches nothing does no harm. One function that each agent runs costs 64 kB if it lies among those
   that it does not: `valgrind --tool=callgrind` on an agent that is not stripped shows which do run. */

SECTIONS
{
    /* What each agent runs of what is named below: whatever matches first counts. */
    .text.often :
    {
        *(.text*7raw_vec* .text*reserve_rehash* .text*14event_listener* .text*12tracing_core*)
        *(.text*3std4sync* .text*3std3sys* .text*3std6thread* .text*9once_cell* .text*9getrandom*)
        *(.text*8registry8Services* .text*8instance7is_name* .text*8template9Templates*)
        *(.text*7service12announcement* .text*9catalogue9Catalogue* .text*5inbox5Inbox* .text*7damping5Flaps*)
        *(.text*4core3ptr*drop_in_place* .text*fills_ack*)
        *(.text*3cli4main* .text*3cli3run* .text*3cli5agent* .text*3cli5flags* .text*cli..agent..*)
        *(.text*cli..flags..* .text*cli6remote4tags*)
        *(.text*6stream11socket_path* .text*8Listener10local_addr*)
        *libc.a:strstr*.o(.text*) *libc.a:strcspn*.o(.text*) *libgcc.a:_ashldi3.o(.text)
    }
    .text.seldom :
    {
        /* Sorting: most of it is for what is below. */
        *(.text*4core5slice4sort*)

        /* Discovery, HTTP, regular expressions, JSON. */
        *(.text*mdns_sd?* .text*flume?* .text*if_addrs?*)
        *(.text*hyper5proto* .text*hyper..proto* .text*4http6header* .text*8httparse?*)
        *(.text*12regex_syntax?* .text*14regex_automata?* .text*5regex8builders*)
        *(.text*_$LT$regex_syntax..* .text*_$LT$regex_automata..*)
        *(.text*serde_json?*)

        /* Services, templates and names. */
        *(.text*9minijinja?* .text*minijinja..* .text*minijinja_contrib*)
        *(.text*rustls?* .text*webpki?* .text*4ring?* .text*ring_core_*) *libring-*.rlib:*(.text*)
        *(.text*serf_agent9catalogue* .text*serf_agent..catalogue*)
        *(.text*serf_agent7service* .text*serf_agent..service*)
        *(.text*serf_agent8template* .text*serf_agent..template*)
        *(.text*serf_agent3dns* .text*serf_agent..dns* .text*serf_agent5shell*)

        /* Commands other than `agent`, and help. */
        *(.text*serf_agent3cli* .text*serf_agent..cli..* .text*serf_agent4demo* .text*9go_syntax*)
        *(.text*clap_builder6output* .text*clap_builder5error* .text*clap_builder..output*)

        /* What is asked over RPC and HTTP. */
        *(.text*serf_runtime6handle4join*)
        *(.text*serf_agent3rpc* .text*serf_agent..rpc* .text*serf_agent4http* .text*serf_agent..http*)

        /* Encryption, files, journals, the memberlist wire, queries. */
        *(.text*3aes?* .text*aes..* .text*6cipher?* .text*polyval?* .text*aes_gcm?*)
        *(.text*serf_core4wire4seal* .text*serf_core4serf7keyring*)
        *(.text*wire10memberlist4serf* .text*wire10memberlist7message* .text*weezl?*)
        *(.text*serf_runtime5files*)
        *(.text*serf_core4node4serf5query* .text*serf_core4node4serf7respond* .text*serf_core4node4serf4keys*)
        *(.text*serf_core4node6direct* .text*serf_core4node1_* .text*serf_core7journal*)

        /* Panics and errors. */
        *(.text.unlikely.*)
        *(.text*backtrace_rs* .text*gimli?* .text*addr2line?* .text*rustc_demangle?*)
        *(.text*miniz_oxide?*)
        *(.text*jiff..error..ErrorKind*)

        /* Numbers as text and trees, of which most is for what is above. */
        *(.text*core3num7flt2dec*)
        *(.text*btree4node*BalancingContext*)

        /* Of glibc: names, formats, characters, and string functions for other processors. */
        *(.text.sse2* .text.sse4* .text.ssse3* .text.evex* .text.avx.rtm*)
        *libc.a:dl-close.o(.text) *libc.a:dl-deps.o(.text)
        *libc.a:*sse2*.o(.text) *libc.a:*sse4*.o(.text)
        *libc.a:*printf*.o(.text) *libc.a:strto[dfl]*_l.o(.text)
        *libc.a:*addrinfo.o(.text) *libc.a:*res_*.o(.text) *libc.a:ns_*.o(.text)
        *libc.a:dns-*.o(.text) *libc.a:files-*.o(.text) *libc.a:nss_*.o(.text)
        *libc.a:gconv*.o(.text) *libc.a:iconv*.o(.text)
        *libc.a:w*ops.o(.text) *libc.a:loadmsgcat.o(.text) *libc.a:dcigettext.o(.text)
        *libc.a:plural*.o(.text) *libc.a:nscd*.o(.text) *libc.a:resolv*.o(.text) *libc.a:tsearch.o(.text)
        *libc.a:ifaddrs.o(.text) *libc.a:gethst*.o(.text) *libc.a:getsrv*.o(.text)
        *libgcc.a:*(.text) *libgcc_eh.a:*(.text)
    }
}
INSERT AFTER .text;
