// The public paths of release 4c88252, except those that docs/upgrading.md lists as gone. Never edit this file.

fn paths() {
    { use tidemark::{administrator, anomalies, backend, calibrate, call, check, client, cluster, command, fit, hand, list, plan, prediction, record, request, ring, run, sweep, workload}; }
    { use tidemark::administrator::{Administrator, Ask}; }
    { use tidemark::anomalies::{FOLDER, Request, carry_out, expectations, names, sweep, table}; }
    { use tidemark::backend::{Backend, Build, ENTRIES, PLANNED_FOR, Progress, Run, real, sim}; }
    { use tidemark::backend::real::{child, process}; }
    { use tidemark::backend::real::child::{NodeStart, Reporting, Said, Start, netfuzz, node, observer, run, runtime}; }
    { use tidemark::backend::real::process::{Process}; }
    { use tidemark::backend::sim::{Pace, simulate}; }
    { use tidemark::calibrate::{calibrate}; }
    { use tidemark::call::{call}; }
    { use tidemark::check::{Checked, Figures, Question, carry_out}; }
    { use tidemark::client::{ClientOptions, Clients, MoveAfter, Route, Update, Want}; }
    { use tidemark::cluster::{UpRequest, change, down, fault, heal, status, up}; }
    { use tidemark::command::{exit, main}; }
    { use tidemark::command::exit::{Class, Classed}; }
    { use tidemark::fit::{fit}; }
    { use tidemark::hand::{answer, place}; }
    { use tidemark::hand::answer::{Asked, Length, decode, encode}; }
    { use tidemark::hand::place::{Line, Place}; }
    { use tidemark::list::{Row, recordings, seams, text}; }
    { use tidemark::plan::{Carrier, Cell, Cluster, Fault, NoPlan, Plan, PlanErrors, SimOptions, Sweep, builtin, error, load, machine, members, path, schema, source, text, to_toml}; }
    { use tidemark::plan::error::{Located, PlanError, PlanErrors, meant}; }
    { use tidemark::plan::machine::{Blow, ClockFault, Harm, Lot, MachineFault, SlowSync, Strike, Strobe, Whom, strikes}; }
    { use tidemark::plan::members::{Lot, MemberChange, Replace, Several, Step, Who, steps}; }
    { use tidemark::plan::path::{Path, PathError, Step}; }
    { use tidemark::plan::schema::{file}; }
    { use tidemark::plan::source::{Side, Source, SourceKind}; }
    { use tidemark::plan::text::{explained, outline, starter, to_toml}; }
    { use tidemark::prediction::{Beside, PredictionRecord, broken, compare, plan_prediction}; }
    { use tidemark::record::{Begun, ClusterClaim, ClusterRecord, Folder, History, Ledger, Recorder, RunRecord, SweepFolder, SweepRecord}; }
    { use tidemark::request::{Exponential, Hotspot, InsertOrder, Latest, Length, MOST_RECORDS, Mix, Popularity, RecordNames, Scrambled, Sequential, Shares, Uniform, Zipf, Zipfian, below, unit}; }
    { use tidemark::ring::{Sample, measure, sides}; }
    { use tidemark::run::{Request, Say, observe, print, run}; }
    { use tidemark::sweep::{carry_out, jobs}; }
    { use tidemark::workload::{Build, Deed, ENTRIES, Intent, Script, Source, Step, Workload, build, place_file, unhonoured}; }
    { use tidemark_netfuzz::{Distribution, Fate, LaneId, Network, Part, RuleSet, RuleSpec, Spec, SpecError, distribution, draw, fate, packet, proxy, rule, schedule, selector, spec, timer}; }
    { use tidemark_netfuzz::distribution::{Distribution, Law, Part}; }
    { use tidemark_netfuzz::draw::{Draw, LaneSeed}; }
    { use tidemark_netfuzz::fate::{Answer, Copy, Corruption, Fate, RuleSet}; }
    { use tidemark_netfuzz::packet::{Packet, travel}; }
    { use tidemark_netfuzz::proxy::{Journal, Limits, serve, serve_within}; }
    { use tidemark_netfuzz::rule::{Build, Built, ENTRIES, Period, Rule, Setting}; }
    { use tidemark_netfuzz::schedule::{LaneId, Network}; }
    { use tidemark_netfuzz::selector::{End, LinkPattern, Links, Selector, check_participant, check_probability, has_client, joined}; }
    { use tidemark_netfuzz::spec::{Part, RuleSpec, Spec, SpecError}; }
    { use tidemark_netfuzz::timer::{Timer, now}; }
    { use tidemark_node::{admission, chance, conditions, config, context, coordinator, deletion, disk, dot_set, durability, forest, handover, hints, membership, merkle, partitioner, phi, placed, repair, replica, replication, request, roll, rumour, sealed, server, storage, versioning, view}; }
    { use tidemark_node::admission::{Admission, AdmissionOptions, Answered, Policy, Turn}; }
    { use tidemark_node::chance::{below, draw, stream}; }
    { use tidemark_node::conditions::{Conditions, Shared}; }
    { use tidemark_node::config::{Choice, Config, ConfigError, Limits, partitioner, partitioner_of, simulated_storage, storage}; }
    { use tidemark_node::context::{Context, bytes_of, digest}; }
    { use tidemark_node::coordinator::{Coordinator, Quorums, Route, Routing, Side, Target, Targets}; }
    { use tidemark_node::deletion::{Build, Deletion, ENTRIES, Tombstone}; }
    { use tidemark_node::disk::{Disk}; }
    { use tidemark_node::dot_set::{Dot, contains, covers, describe, is_valid, join, last, with, without}; }
    { use tidemark_node::durability::{BATCH, Due, Durability, Sync, claims_durability, default_interval}; }
    { use tidemark_node::forest::{Forest, ReplicaSet, place_of}; }
    { use tidemark_node::handover::{CannotChange, Handover, HandoverOptions}; }
    { use tidemark_node::hints::{Hint, HintLimits, Hints, Overflow}; }
    { use tidemark_node::membership::{Build, ENTRIES, Membership, Seat}; }
    { use tidemark_node::merkle::{LeafHash, MOST_LEAVES, Shape, Tree}; }
    { use tidemark_node::partitioner::{Build, Change, ChangeError, ENTRIES, Partitioner, PreferenceList, Roster}; }
    { use tidemark_node::phi::{Intervals, Phi, phi}; }
    { use tidemark_node::placed::{Placed, place, records, write_record}; }
    { use tidemark_node::repair::{Build, ENTRIES, FinishedRead, News, Repair}; }
    { use tidemark_node::replica::{Input, Output, Replica}; }
    { use tidemark_node::replication::{Build, ENTRIES, Replication}; }
    { use tidemark_node::request::{Answer, AnsweredVersion, Call, Code, Enrolled, ReadNeeds, Refusal, Reply, Request, Siblings, Ticket, WriteNeeds}; }
    { use tidemark_node::roll::{Roll, Step, UnderWay}; }
    { use tidemark_node::rumour::{Kind, Packet, Rumour}; }
    { use tidemark_node::sealed::{open, seal}; }
    { use tidemark_node::server::{ServeError, Settings, serve}; }
    { use tidemark_node::storage::{Build, Damage, Disk, ENTRIES, Failed, Full, Kept, Storage, modelled, place}; }
    { use tidemark_node::versioning::{Build, ENTRIES, Stamp, Updated, Versioning, Versions, Write}; }
    { use tidemark_node::view::{Belief, BuildLists, View}; }
    { use tidemark_observer::{cause, checker, equivalence, figures, history, hlog, interval, isotonic, jackknife, judge, observe, oracle, overlay, plot, predict, recording, report, ring, rows, service, story, summary, sweep}; }
    { use tidemark_observer::cause::{Blame, Cause, Cure, Evidence}; }
    { use tidemark_observer::checker::{Budget, Doubt, Finding, KeyReport, Model, ModelError, Report, Score, Scores, SmallestK, Stream, Unscored, Verdict, causal, check, model, search}; }
    { use tidemark_observer::checker::causal::{CausalReport, Consistency, Pattern, Violation, check}; }
    { use tidemark_observer::checker::model::{Admitted, ENTRIES, Entry, Model, ModelError, names}; }
    { use tidemark_observer::equivalence::{Equivalence, equivalence}; }
    { use tidemark_observer::figures::{AgeBin, Arrivals, Atomicity, CauseRow, Causes, ClockFigures, Convergence, CureRow, Detection, Divergence, Excluded, FEW, FaultFigures, Figures, Freshness, GapFigures, GuaranteeFigures, Hints, Interval, IntervalMethod, Lag, LatencyRow, Leg, Lifecycle, LostWrites, Measured, MemberChange, PhaseFigures, Rate, RepairPath, Repairs, RunFigures, SessionShare, SiblingCount, SideFigures, Spread, SummaryRow, TVisibility, TimeBin, WHOLE, ZERO_AGE_MS}; }
    { use tidemark_observer::history::{CLOCKS, Correction, Events, FILES, HistoryError, Tables}; }
    { use tidemark_observer::hlog::{FILE, HlogError}; }
    { use tidemark_observer::interval::{Bootstrap, bootstrap, wilson}; }
    { use tidemark_observer::isotonic::{Step, isotonic}; }
    { use tidemark_observer::jackknife::{Replicates, student, student_one_sided}; }
    { use tidemark_observer::judge::{Guarantee, Guarantees, HORIZON, Judge, Judgement, Known, Lost, Staleness, Verdict}; }
    { use tidemark_observer::observe::{Observation, Observed, RunFacts, Side, observe, observe_files}; }
    { use tidemark_observer::oracle::{Checked, Oracle, Verdict}; }
    { use tidemark_observer::overlay::{Broken, Distance, Latencies, Mean, Means, Off, Overlay, PREDICT, Point, Quantile, QuantileRow, Source, Times}; }
    { use tidemark_observer::plot::{Plot, render, render_overlay, render_ring, render_sweep}; }
    { use tidemark_observer::predict::{Choice, Compared, Coordinator, Goal, Latencies, Legs, Model, Prediction, Quorums, ReadSet, Sorted, Trials, cheapest, predict}; }
    { use tidemark_observer::recording::{Call, Recorded, Recording, Run, Times, Value, format, write_edn, write_jsonl}; }
    { use tidemark_observer::recording::format::{FORMATS, Format, RecordingError, names, read, value}; }
    { use tidemark_observer::report::{Manifest, page, sweep_page, verdict, words}; }
    { use tidemark_observer::report::verdict::{facts, verdict}; }
    { use tidemark_observer::report::words::{SPACE, count, faults, kind, level, milliseconds, none, number, percent, rate, seconds, share, spread, spread_ms}; }
    { use tidemark_observer::ring::{Movement, NodeShares, RingFigures, Shares}; }
    { use tidemark_observer::rows::{rows}; }
    { use tidemark_observer::service::{Desk, Reporter, Sink, server}; }
    { use tidemark_observer::story::{story}; }
    { use tidemark_observer::summary::{Style, matrix, oracles, text}; }
    { use tidemark_observer::sweep::{Axis, Cell, Difference, Estimate, MARGIN, OverSeeds, Price, Sample, Samples, Shown, SweepFacts, SweepFigures, Unit, rows, words}; }
    { use tidemark_observer::sweep::rows::{CellRow, DifferenceRow, OracleRow, RunRow, cells, differences, oracles, runs}; }
    { use tidemark_observer::sweep::words::{estimate, expected, facts, said, seeds, value, verdict_of}; }
    { use tidemark_proto::{clock, codec, event, id, message, registry, seen, skew, span, time, upkeep, wire}; }
    { use tidemark_proto::clock::{Clock}; }
    { use tidemark_proto::codec::{Codec}; }
    { use tidemark_proto::event::{Detail, Direction, Event, FaultSpan, Gap, Invocation, Kind, MachineChange, Milestone, Operation, Outcome, Passage, Purpose, Stored, Verdict}; }
    { use tidemark_proto::id::{Actor, NameError, NodeId, OperationId, Role}; }
    { use tidemark_proto::message::{Corrupt, UnknownMethod}; }
    { use tidemark_proto::registry::{Entry, OptionError, Options, Promise, UnknownKind, find, parse, resolve, schema}; }
    { use tidemark_proto::seen::{Unreadable}; }
    { use tidemark_proto::skew::{Offset, Skew}; }
    { use tidemark_proto::span::{Span, SpanError}; }
    { use tidemark_proto::time::{Now, Timestamp, nanoseconds}; }
    { use tidemark_proto::upkeep::{Chore, Upkeep}; }
}
