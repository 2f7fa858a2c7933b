//! A run's files hold every event exactly, and errors say where a file is broken.

use bytes::Bytes;
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;
use proptest::sample::select;
use std::io::Cursor;
use std::time::Duration;
use tidemark_core::event::{
    DeliveryOutcome, Direction, Event, EventGap, FaultSpan, FaultTargets, Invocation,
    MachineChange, ManualCall, MessageRecord, Milestone, Operation, OperationKind, Outcome,
    Purpose, RecordedValue, StoreEvent, VantagePoint,
};
use tidemark_core::id::{Actor, NodeId, OperationId};
use tidemark_core::maintenance::{MaintenanceEvent, MaintenanceKind};
use tidemark_core::message::Method;
use tidemark_history::{EventReader, FILES, Selection, TableWriter};

fn written(events: &[Event]) -> [Vec<u8>; 5] {
    let mut files: [Vec<u8>; 5] = Default::default();
    let mut tables = TableWriter::new(files.each_mut()).expect("memory can be written");
    for event in events {
        tables.write(event).expect("memory can be written");
    }
    tables.flush().expect("memory can be written");
    drop(tables);
    files
}

fn read(files: &[Vec<u8>; 5]) -> Result<(Vec<Event>, u64, u64), String> {
    let files = files.each_ref().map(Vec::as_slice);
    let mut events = EventReader::new(files).map_err(|error| error.to_string())?;
    let all: Result<Vec<Event>, _> = events.by_ref().collect();
    let all = all.map_err(|error| error.to_string())?;
    Ok((all, events.truncated(), events.late()))
}

fn time() -> impl Strategy<Value = Duration> {
    any::<u64>().prop_map(Duration::from_nanos)
}

fn node() -> impl Strategy<Value = NodeId> {
    let build = select(vec![NodeId::node, NodeId::gateway, NodeId::client]);
    (build, 1..=NodeId::MAX_NUMBER).prop_map(|(build, number)| build(number))
}

fn id() -> impl Strategy<Value = OperationId> {
    (node(), 0_u64..1 << 48).prop_map(|(issuer, sequence)| OperationId::new(issuer, sequence))
}

fn key() -> impl Strategy<Value = Bytes> {
    prop_oneof![
        vec(any::<u8>(), 0..9).prop_map(Bytes::from),
        "(0x)?[ -~]{0,9}".prop_map(Bytes::from),
    ]
}

fn method() -> impl Strategy<Value = Method> {
    select(Method::ALL.to_vec())
}

/// Text with characters that could break a table.
fn text() -> impl Strategy<Value = String> {
    "[a-z \",\\\\\r\n'#é]{0,9}"
}

prop_compose! {
    fn invocation()(
        id in id(), key in key(), intended in time(), invoked in time(), context_from in option::of(id()),
        purpose in select(vec![Purpose::Load, Purpose::Preload, Purpose::ReadFirst, Purpose::Reconcile]),
        kind in select(vec![OperationKind::Get, OperationKind::Put, OperationKind::Delete]),
    ) -> Invocation {
        Invocation { id, purpose, kind, key, intended, invoked, context_from, part_of: context_from.and("c3.17-20".parse().ok()) }
    }
}

prop_compose! {
    fn operation()(
        begin in invocation(), returned in time(), asked in node(), coordinator in option::of(node()),
        outcome in select(vec![Outcome::Ok, Outcome::Failed, Outcome::Unknown]), status in text(),
        answered in vec(node(), 0..3), versions in vec(id(), 0..3), sizes in any::<[u32; 3]>(),
        clock in vec((node(), 1_u32..9, 1_u32..9, any::<u64>()), 0..3),
        values in option::of(vec(prop_oneof![key(), text().prop_map(Bytes::from)], 0..3)),
    ) -> Operation {
        let entry = |(node, life, epoch, counter)| (Actor::new(node, life, epoch), counter);
        Operation {
            id: begin.id, purpose: begin.purpose, kind: begin.kind, key: begin.key, intended: begin.intended,
            invoked: begin.invoked, returned, outcome, status: status.into(), asked, coordinator, answered,
            versions, context_from: begin.context_from, clock: clock.into_iter().map(entry).collect(),
            clock_gaps: vec!["n1~2:2-4".parse().expect("a gap"); sizes[0] as usize % 3],
            context_bytes: sizes[0], value_bytes: sizes[1], attempts: sizes[2],
            count: (sizes[2] % 2 == 0).then_some(i64::from(sizes[1]) - 9),
            part_of: values.as_ref().and("c3.17-20".parse().ok()),
            manual: values.map(|it| Box::new(ManualCall { timed_by: VantagePoint::Proxy, values: RecordedValue::list(&it, 6) })),
        }
    }
}

prop_compose! {
    fn stored()(
        at in time(), node in node(), operation in id(), method in method(), key in key(), digest: u64,
        versions in vec(id(), 0..3),
    ) -> StoreEvent {
        StoreEvent { at, node, operation, method, key, digest, versions }
    }
}

prop_compose! {
    fn message_record()(
        at in time(), from in node(), to in node(), k: u64, size: u32, faulty: bool, rules in text(),
        method in prop_oneof![method().prop_map(|method| method.to_string()), "/[a-z.]{1,9}/[A-Z]{1,3}"],
        direction in select(vec![Direction::Request, Direction::Response]),
        verdict in select(vec![DeliveryOutcome::Delivered, DeliveryOutcome::Lost, DeliveryOutcome::Duplicated, DeliveryOutcome::Answered, DeliveryOutcome::Reset]),
        intended in time(), achieved in option::of(time()),
    ) -> MessageRecord {
        MessageRecord {
            at, from, to, method: method.into(), direction, k, size, verdict, intended, achieved,
            rules: rules.into(), faulty,
        }
    }
}

prop_compose! {
    fn fault()(
        name in text(), kind in text(), from in time(), until in time(), about in text(),
        series in option::of((time(), time())),
    ) -> FaultSpan {
        FaultSpan { name, kind, from, until, about, series, targets: FaultTargets { nodes: vec![NodeId::node(2)], has_failed: series.is_none() } }
    }
}

prop_compose! {
    fn upkeep()(
        at in time(), node in node(), kind in select(MaintenanceKind::ALL.to_vec()), peer in option::of(node()),
        operation in id(), key in key(), count: u64, bytes: u64,
    ) -> MaintenanceEvent {
        MaintenanceEvent { at, node, kind, peer, operation, key, count, bytes }
    }
}

fn event() -> impl Strategy<Value = Event> {
    let message = || (time(), id(), node(), node(), method());
    let milestones = vec![
        Milestone::Started,
        Milestone::Healed,
        Milestone::Ended,
        Milestone::Interrupted,
        Milestone::Aborted,
    ];
    prop_oneof![
        invocation().prop_map(|it| Event::Invoked(Box::new(it))),
        operation().prop_map(|it| Event::Returned(Box::new(it))),
        upkeep().prop_map(|it| Event::Upkeep(Box::new(it))),
        (key(), vec(node(), 0..4)).prop_map(|(key, nodes)| Event::Placed { key, nodes }),
        stored().prop_map(|it| Event::Stored(Box::new(it))),
        (message(), any::<u64>()).prop_map(|((at, operation, from, to, method), k)| {
            Event::Sent {
                at,
                operation,
                from,
                to,
                method,
                k,
            }
        }),
        (message(), 1..u64::MAX).prop_map(|((at, operation, from, to, method), k)| {
            Event::Received {
                at,
                operation,
                from,
                to,
                method,
                k,
            }
        }),
        (time(), node(), id(), text()).prop_map(|(at, node, operation, reason)| {
            Event::Refused {
                at,
                node,
                operation,
                reason: reason.into(),
            }
        }),
        message_record().prop_map(|it| Event::Fate(Box::new(it))),
        fault().prop_map(|it| Event::Fault(Box::new(it))),
        (time(), node(), select(MachineChange::ALL.to_vec()))
            .prop_map(|(at, node, change)| Event::Machine { at, node, change }),
        (time(), select(milestones)).prop_map(|(at, milestone)| Event::Milestone { at, milestone }),
        ("[a-z0-9~]{0,9}", time(), time(), any::<u64>()).prop_map(
            |(source, from, until, count)| {
                Event::Gap(Box::new(EventGap {
                    source,
                    from,
                    until,
                    count,
                }))
            }
        ),
    ]
}

proptest! {
    #[test]
    fn an_event_comes_back_as_it_was(event in event()) {
        let files = written(std::slice::from_ref(&event));
        prop_assert_eq!(read(&files), Ok((vec![event], 0, 0)));
    }

    #[test]
    fn events_come_back_by_their_times(mut events in vec(event(), 0..30)) {
        let (mut found, _, _) = read(&written(&events)).expect("what was written can be read");
        let times: Vec<Duration> = found.iter().map(Event::at).collect();
        // Reading only reorders events within ten seconds, so the times are sorted for certain only if they were written in order.
        prop_assert_eq!(found.len(), events.len());
        if events.is_sorted_by_key(Event::at) {
            prop_assert!(times.is_sorted());
        }
        let text = |event: &Event| format!("{event:?}");
        events.sort_by_key(text);
        found.sort_by_key(text);
        prop_assert_eq!(found, events);
    }

    /// If this fails, `why` picks its operation from other events than the history has, or its story lacks an event.
    #[test]
    fn a_selection_has_the_events_that_it_names(mut events in vec(event(), 0..60), key in key(), subject in id()) {
        events.retain(|event| !matches!(event, Event::Placed { .. }));
        events.sort_by_key(Event::at);
        let files = written(&events);
        let (all, _, _) = read(&files).expect("what was written can be read");
        let has_all = |selection: Selection, is_named: &dyn Fn(&Event) -> bool| {
            let selected = selection.read(files.each_ref().map(Cursor::new)).unwrap();
            selected.map(Result::unwrap).filter(is_named).eq(all.iter().filter(|event| is_named(event)).cloned())
        };
        let is_no_message = |event: &Event| !matches!(event, Event::Sent { .. } | Event::Received { .. } | Event::Fate(_));
        prop_assert!(has_all(Selection::WithoutMessages, &is_no_message));

        // Random names rarely meet, so those of an event are taken if there is one.
        let stored = all.iter().find_map(|event| if let Event::Stored(stored) = event { Some(stored) } else { None });
        let key = stored.map_or(key, |stored| stored.key.clone());
        let sent = all.iter().find_map(|event| if let Event::Sent { operation, .. } = event { Some(*operation) } else { None });
        let subject = sent.unwrap_or(subject);
        let is_about = |event: &Event| match event {
            Event::Invoked(write) => write.key == key,
            Event::Returned(operation) => operation.key == key || operation.id == subject,
            Event::Stored(stored) => stored.key == key,
            Event::Sent { operation, .. } | Event::Received { operation, .. } | Event::Refused { operation, .. } => *operation == subject,
            Event::Upkeep(upkeep) => upkeep.operation == subject,
            Event::Fate(fate) => fate.faulty,
            _ => true,
        };
        let selection = Selection::About { key: key.clone(), operations: vec![subject] };
        prop_assert!(has_all(selection, &is_about));
    }

    #[test]
    fn a_file_may_end_anywhere(events in vec(event(), 1..6), cut in any::<prop::sample::Index>(), table in 0..4_usize) {
        let mut files = written(&events);
        let length = cut.index(files[table].len() + 1);
        files[table].truncate(length);
        let (found, truncated, _) = read(&files).expect("a cut line is dropped");
        prop_assert!(truncated <= 1);
        prop_assert!(found.iter().all(|event| events.contains(event)));
        prop_assert!(found.len() <= events.len());
    }
}

fn received(ms: u64) -> Event {
    Event::Received {
        at: Duration::from_millis(ms),
        operation: OperationId::new(NodeId::client(1), ms),
        from: NodeId::node(1),
        to: NodeId::node(2),
        method: Method::Store,
        k: 1,
    }
}

/// If this fails, a file that has lost everything passes for a run without such events.
#[test]
fn a_file_without_its_header_counts_as_truncated() {
    let mut files = written(&[received(1)]);
    assert_eq!(read(&files).unwrap().1, 0);
    files[4].clear();
    assert_eq!(read(&files).unwrap().1, 1);
}

#[test]
fn the_order_of_reports_is_not_the_order_of_events() {
    let order = |ms: &[u64]| {
        let events: Vec<Event> = ms.iter().map(|ms| received(*ms)).collect();
        let (found, _, late) = read(&written(&events)).unwrap();
        let ms: Vec<u128> = found.iter().map(|event| event.at().as_millis()).collect();
        (ms, late)
    };
    assert_eq!(order(&[300, 100, 200]), (vec![100, 200, 300], 0));
    // An event that is more than ten seconds late stays out of order, and is counted.
    assert_eq!(
        order(&[1, 20_000, 40_000, 5, 60_000]),
        (vec![1, 20_000, 5, 40_000, 60_000], 1)
    );
}

/// If this fails, operations during a fault that is written down when it ends count as if there had been no fault.
#[test]
fn a_fault_that_is_written_down_when_it_ends_comes_when_it_began() {
    let fault = |from: u64, until: u64| {
        Event::Fault(Box::new(FaultSpan {
            name: format!("from {from}"),
            kind: "loss".to_owned(),
            from: Duration::from_secs(from),
            until: Duration::from_secs(until),
            about: String::new(),
            series: None,
            targets: Default::default(),
        }))
    };
    let events: Vec<Event> = (0..100).map(|s| received(1_000 * s)).collect();
    let mut reported = events.clone();
    reported.extend([fault(50, 60), fault(5, 90)]);
    let (mut found, _, late) = read(&written(&reported)).unwrap();
    assert_eq!(late, 0);
    assert_eq!(found.remove(5), fault(5, 90));
    assert_eq!(found.remove(50), fault(50, 60));
    assert_eq!(found, events);
}

#[test]
fn a_line_cut_short_is_dropped_and_counted() {
    let mut files = written(&[received(1), received(2)]);
    let length = files[1].len();
    files[1].truncate(length - 1);
    assert_eq!(read(&files), Ok((vec![received(1)], 1, 0)));
}

#[test]
fn a_row_that_cannot_be_read_is_a_gap_and_is_named() {
    let broken = |from: &str, to: &str| {
        let mut files = written(&[received(1), received(2)]);
        let text = String::from_utf8(files[1].clone()).unwrap();
        files[1] = text.replacen(from, to, 1).into_bytes();
        let mut events = EventReader::new(files.each_ref().map(|file| &file[..])).unwrap();
        let found: Vec<Event> = events.by_ref().map(Result::unwrap).collect();
        let is_gap = |event: &&Event| matches!(event, Event::Gap(gap) if gap.source == FILES[1]);
        assert_eq!((found.len(), found.iter().filter(is_gap).count()), (2, 1));
        let (count, first) = events.unreadable();
        assert_eq!(count, 1);
        first.expect("one cannot be read").to_string()
    };
    let error = broken("2000000,received", "2000000,recieved");
    assert!(
        error.starts_with("events.csv:3: there is no event \"recieved\""),
        "{error}"
    );
    assert!(error.ends_with("machine, milestone, gap"), "{error}");
    assert_eq!(
        broken("1000000,received", "1000000,1000000,received"),
        "events.csv:2: it has 14 cells, the table has 13 columns"
    );
    let error = broken("Store", "Hoard");
    assert!(
        error.starts_with("events.csv:2: method \"Hoard\": there is no method"),
        "{error}"
    );
}

#[test]
fn a_file_that_is_no_table_of_a_run_is_refused() {
    let mut files = written(&[]);
    let text = String::from_utf8(files[0].clone()).unwrap();
    files[0] = text.replacen("purpose", "porpoise", 1).into_bytes();
    let error = read(&files).expect_err("it is broken");
    assert!(
        error.starts_with("ops.csv:1: its columns are not operation,purpose"),
        "{error}"
    );
}

proptest! {
    /// If this fails, the results of earlier versions cannot be read.
    #[test]
    fn operations_of_earlier_formats_lack_the_last_columns(operation in operation()) {
        let operation = Operation { count: None, manual: None, part_of: None, clock_gaps: vec![], key: "k".into(), status: "OK".into(), ..operation };
        let events = vec![Event::Returned(Box::new(operation))];
        let mut files = written(&events);
        let text = String::from_utf8(files[0].clone()).unwrap();
        // The last two are histories that were resumed after an upgrade.
        for (columns, cells) in [
            (",count,timed_by,values,part_of,clock_gaps\n", ",,,,,\n"),
            (",timed_by,values,part_of,clock_gaps\n", ",,,,\n"),
            (",part_of,clock_gaps\n", ",,\n"),
            (",clock_gaps\n", ",\n"),
            (",timed_by,values,part_of,clock_gaps\n", ",,\n"),
            (",timed_by,values,part_of,clock_gaps\n", "\n"),
        ] {
            prop_assert!(text.contains(columns));
            files[0] = text.replace(columns, "\n").replace(cells, "\n").into_bytes();
            prop_assert_eq!(read(&files), Ok((events.clone(), 0, 0)));
        }
    }
}

#[test]
fn the_columns_are_those_that_are_documented() {
    let files = written(&[]);
    let documented = include_str!("../../history/src/lib.rs");
    for (file, name) in files.iter().zip(FILES) {
        let header = String::from_utf8(file.clone()).unwrap();
        for column in header.trim_end().split(',') {
            let found = documented.contains(&format!("`{column}`"))
                || documented.contains(&format!("| {column} |"));
            assert!(found, "{name}: {column} is documented nowhere");
        }
    }
}
