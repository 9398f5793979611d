//! What every adapter does, as a list of tests that are generic over the runtime.

/// Instantiates the suite for a [`Runtime`](crate::Runtime), which must be named by an absolute path.
///
/// `needs(...)` lists prerequisites. `simulated` omits the group `operating_system`, whose tests need
/// real sockets, threads or processes.
#[macro_export]
macro_rules! conformance {
    ($runtime:ty) => {
        $crate::conformance!($runtime, needs());
    };
    ($runtime:ty, simulated) => {
        $crate::conformance!(@portable $runtime, ());
        $crate::conformance!(@each $runtime, (), requests:
            a_message_is_accepted_as_soon_as_there_is_room
        );
    };
    ($runtime:ty, needs $needs:tt) => {
        $crate::conformance!(@portable $runtime, $needs);

        mod operating_system {
            $crate::conformance!(@each $runtime, $needs, operating_system:
                s_49_a_peer_that_does_not_read_is_dropped
                s_48_a_node_starts_and_joins_under_a_flood_of_datagrams
                s_48_a_handler_that_blocks_delays_no_node_and_misses_nothing
                s_38_refusals_that_the_socket_reports_are_counted_and_the_node_goes_on
                a_name_is_resolved_to_all_its_addresses
                a_cluster_runs_over_ipv6
                a_node_bound_to_both_families_talks_to_ipv4
                a_node_bound_to_every_address_is_reached_over_ipv6
            );
            $crate::conformance!(@each $runtime, $needs, recording:
                a_recorded_cluster_with_a_killed_node_does_the_same_again
                #[ignore = "the one above runs it in a process of its own, and kills that"]
                a_node_that_is_recorded_until_it_is_killed
            );
        }
    };
    (@portable $runtime:ty, $needs:tt) => {
        $crate::conformance!(@each $runtime, $needs, trouble:
            a_stream_that_stalls_is_given_up_by_both_sides
            a_stream_that_is_cut_fails_at_once_and_the_next_works
            a_large_state_is_exchanged_both_ways
            a_subscriber_gets_an_event_for_each_member_of_a_large_cluster
            s_49_a_peer_that_drips_is_dropped
            s_38_datagrams_that_cannot_be_sent_are_counted
            garbage_is_counted_and_does_no_harm
            no_datagram_is_lost_to_calls_that_interrupt_the_wait_for_it
            idle_connections_do_not_lock_others_out
            s_50_what_was_meant_for_a_node_that_is_gone_does_no_harm
        );
        $crate::conformance!(@each $runtime, $needs, recording:
            a_journal_of_an_encrypted_node_has_no_keys_and_replays_with_them
            a_journal_goes_on_in_files_each_of_which_replays_and_of_which_some_are_kept
            a_journal_that_cannot_be_written_ends_and_the_node_goes_on
        );
        $crate::conformance!(@each $runtime, $needs, membership:
            a_lone_node_knows_itself
            two_nodes_see_each_other
            the_join_of_a_third_node_spreads_by_gossip
            joins_and_leaves_are_reported_as_events
            a_killed_node_is_seen_to_fail
            a_restarted_node_comes_back
            a_node_that_left_stays_left_and_is_not_marked_as_failed
            force_leave_turns_failed_into_left
            force_leave_with_prune_forgets
            changed_tags_reach_the_others
            tags_that_are_too_large_are_refused
            a_state_of_many_chunks_is_exchanged
        );
        $crate::conformance!(@each $runtime, $needs, handles:
            a_user_event_reaches_every_node_once
            a_user_event_that_is_too_large_is_refused_with_size_and_limit
            only_a_join_with_replay_delivers_old_user_events
            a_slow_subscriber_learns_of_its_loss_and_blocks_no_other
            events_end_when_the_node_stops
            a_stopped_node_answers_that_it_has_stopped
            a_second_leave_is_refused_and_the_first_goes_on
            shutdown_closes_the_sockets
            dropping_the_last_handle_stops_the_node
            calls_from_many_tasks_are_all_answered
            an_idle_node_sleeps
        );
        $crate::conformance!(@each $runtime, $needs, embedding:
            a_node_that_loses_its_name_ends_with_the_reason
            a_join_goes_on_until_a_seed_is_there
            a_join_with_other_keys_names_them
            all_events_of_a_burst_arrive
            a_refused_node_cannot_join_and_receives_the_reason
            a_message_of_any_size_reaches_one_member_or_ends_with_the_reason
            tasks_that_change_tags_do_not_undo_each_others_changes
            a_view_follows_the_members
            a_panic_in_the_admission_rule_refuses_only_that_newcomer
            every_source_is_a_stream_that_ends_with_the_node
        );
        $crate::conformance!(@each $runtime, $needs, state:
            peers_read_and_watch_the_state_of_a_node
            a_restarted_node_has_its_state_again
            a_join_brings_the_state_and_its_clock
            cluster_keys_outlive_their_writer_and_a_restart
        );
        $crate::conformance!(@each $runtime, $needs, messages:
            every_acknowledged_message_reaches_a_slow_application
            a_burst_of_large_messages_arrives_whole
            a_hung_member_blocks_no_other_and_dropped_sends_free_their_slots
            a_node_with_a_fixed_seed_can_restart
            a_request_gets_its_reply_or_an_error_with_the_cause
            a_quick_restart_is_an_update_with_a_new_run_id
            requests_wait_for_a_slot_and_time_out_meanwhile
        );
        $crate::conformance!(@each $runtime, $needs, requests:
            a_handler_gets_no_expired_request_and_knows_its_deadline
            an_overloaded_server_refuses_at_once
            messages_that_no_subscriber_selects_block_no_request
            a_leave_first_delivers_its_replies
            a_leave_that_reaches_no_member_is_incomplete
            a_request_ends_when_its_server_restarts
            a_request_ends_when_its_subscription_is_dropped
            a_dropped_request_is_withdrawn_unless_it_has_been_sent
            each_request_goes_to_one_of_the_subscribers_that_share_them
            a_subscriber_that_is_stuck_gets_no_request_while_another_waits
        );
        $crate::conformance!(@each $runtime, $needs, portable:
            sleeps_and_timeouts_follow_the_nodes_clock
            a_spawned_task_runs_and_outlives_its_node
            random_numbers_follow_from_the_seed
        );
        $crate::conformance!(@each $runtime, $needs, addresses:
            a_port_in_use_is_named
            an_unresolvable_bind_address_is_named
            an_unreachable_seed_is_named_with_the_reason
            a_join_succeeds_although_some_seeds_fail
            an_advertised_address_is_what_others_see
        );
        $crate::conformance!(@each $runtime, $needs, layer:
            a_query_is_asked_of_those_that_pass_and_answers_come_as_they_are_sent
            s_24_a_query_with_unread_answers_blocks_no_other
            an_answer_that_cannot_be_sent_is_refused_with_the_reason
            a_query_that_cannot_be_asked_is_refused_with_the_reason
            members_learn_how_far_apart_they_are
            keys_are_rotated_everywhere_and_kept_in_the_file
            s_32_a_wrong_key_keeps_out_and_is_kept_nowhere
            a_keyring_file_that_cannot_be_used_is_named
            s_27_a_node_with_a_snapshot_rejoins_and_receives_what_it_missed
            s_33_a_damaged_snapshot_starts_and_a_full_disk_is_reported
            s_14_a_node_whose_name_is_taken_reports_it_and_stops
        );
    };
    (@each $runtime:ty, $needs:tt, $part:ident: $($(#[$meta:meta])* $test:ident)*) => {
        $(
            #[serf_test_macros::needs $needs]
            #[test]
            $(#[$meta])*
            fn $test() {
                use $crate::runtimes::Chosen;

                Chosen::set::<$runtime>();
                <Chosen as $crate::Runtime>::run($crate::$part::$test::<Chosen>());
            }
        )*
    };
}
