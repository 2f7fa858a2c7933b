//! Tests that run small plans in the simulator. Those that take longer are in `long/`.

mod bulk_load;
mod clock_distance;
mod closed_loop;
mod counts;
mod defaults;
mod departures;
mod determinism;
mod failures;
mod kept_files;
mod large_values;
mod latency_files;
mod left_out_replicas;
mod levels;
mod machines;
mod message_numbers;
mod negative;
mod newest_result;
mod outlines;
mod overload;
mod planned_changes;
mod plotted_numbers;
mod promise_histories;
mod read_adaptation;
mod repair_stories;
mod reports;
mod role_faults;
mod scopes;
mod scripts;
mod service_times;
mod simulation;
mod site_faults;
mod slow_nodes;
mod slow_recovery;
mod summaries;
mod unequal_nodes;
mod updates;
mod verdicts;
mod workbench;
mod ycsb;

// Linking the crate `tidemark` registers the built-in plans.
use tidemark as _;
