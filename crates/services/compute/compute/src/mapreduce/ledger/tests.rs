use super::*;
use crate::mapreduce::inputs::{self, tests::file};
use crate::wire::MapOutput;

/// A job with three splits of a file that has this size.
fn ledger(file_bytes: u64, reduces: u32) -> Ledger {
    let splits = inputs::splits(&[file("/in", file_bytes)], 4).unwrap();
    Ledger::new(&Fingerprint::new(), splits, reduces)
}

fn start_all(ledger: &mut Ledger) -> Vec<(TaskId, Work)> {
    std::iter::from_fn(|| ledger.start_next()).collect()
}

fn ids(tasks: &[(TaskId, Work)]) -> Vec<TaskId> {
    tasks.iter().map(|(task, _)| *task).collect()
}

/// Runs all maps that can run. The split with the number N stays on the store N.
fn run_maps(ledger: &mut Ledger, digest: u64) -> Vec<Mapped> {
    let finish = |(task, work): (TaskId, Work)| {
        let Work::Map { split, fingerprint } = work else { panic!("{task:?} is no map") };
        let output = MapOutput { split: split.index, fingerprint, digest };
        (task, Mapped { store: split.index.into(), output })
    };
    let (tasks, outputs): (Vec<_>, Vec<_>) = start_all(ledger).into_iter().map(finish).unzip();
    tasks.into_iter().for_each(|task| ledger.end(task));
    outputs.iter().for_each(|mapped| ledger.add_map(*mapped));
    outputs
}

fn finish_part(ledger: &mut Ledger, (task, work): &(TaskId, Work)) -> Part {
    let (number, fingerprint, input_digest) = match work {
        Work::Reduce { part, fingerprint, input } => (*part, *fingerprint, input.digest),
        Work::Map { split, fingerprint } => (split.index, *fingerprint, 0),
        Work::Sample(_) => panic!("the ledger has no samples"),
    };
    let part = Part { number, fingerprint, input_digest, ..Part::default() };
    ledger.end(*task);
    ledger.add_part(part.clone());
    part
}

/// Finishes the first of two reducers, and then loses the output of split 2, which makes the second fail.
fn ledger_after_a_loss() -> Ledger {
    let mut ledger = ledger(12, 2);
    let outputs = run_maps(&mut ledger, 1);
    let reducers = start_all(&mut ledger);
    finish_part(&mut ledger, &reducers[0]);
    ledger.replace_maps(outputs[..2].to_vec());
    assert!(ledger.start_next().is_none(), "the second reducer may have read the output");
    ledger.end(TaskId::Part(1));
    ledger
}

#[test]
fn only_the_lost_map_and_the_unfinished_reducer_run_again() {
    let mut ledger = ledger_after_a_loss();
    assert_eq!(run_maps(&mut ledger, 1).len(), 1);
    let reducers = start_all(&mut ledger);
    assert_eq!(ids(&reducers), [TaskId::Part(1)]);
    finish_part(&mut ledger, &reducers[0]);
    assert!(ledger.is_complete());
}

#[test]
fn all_reducers_run_again_if_a_repeated_map_has_other_lines() {
    let mut ledger = ledger_after_a_loss();
    run_maps(&mut ledger, 2);
    assert_eq!(ids(&start_all(&mut ledger)), [TaskId::Part(0), TaskId::Part(1)]);
}

#[test]
fn a_late_reducer_of_other_lines_does_not_count() {
    let mut ledger = ledger(12, 2);
    let outputs = run_maps(&mut ledger, 1);
    let late = ledger.start_next().unwrap();
    ledger.replace_maps(outputs[..2].to_vec());
    run_maps(&mut ledger, 2);
    let current = ledger.start_next().unwrap();
    finish_part(&mut ledger, &current);
    finish_part(&mut ledger, &late);
    assert!(!ledger.is_complete());
    assert_eq!(ids(&start_all(&mut ledger)), [TaskId::Part(0)]);
}

#[test]
fn recorded_parts_complete_a_job_only_if_they_are_of_the_same_lines() {
    let parts_of = |digest| {
        let mut earlier = ledger(12, 2);
        run_maps(&mut earlier, digest);
        let reducers = start_all(&mut earlier);
        [finish_part(&mut earlier, &reducers[0]), finish_part(&mut earlier, &reducers[1])]
    };
    for (second_digest, maps) in [(1, 0), (2, 3)] {
        let mut resumed = ledger(12, 2);
        resumed.add_part(parts_of(1)[0].clone());
        resumed.add_part(parts_of(second_digest)[1].clone());
        assert_eq!(resumed.is_complete(), maps == 0);
        assert_eq!(start_all(&mut resumed).len(), maps);
    }
}

#[test]
fn reducers_read_one_output_of_a_map_that_has_run_twice() {
    let mut ledger = ledger(12, 1);
    let mut outputs = run_maps(&mut ledger, 1);
    outputs.push(Mapped { store: 7, ..outputs[0] });
    ledger.add_map(outputs[3]);
    ledger.replace_maps(outputs);
    let Some((_, Work::Reduce { input, .. })) = ledger.start_next() else { panic!("no reducer") };
    let stores: Vec<_> = input.sources.iter().map(|source| source.store).collect();
    assert_eq!(stores, [0, 1, 2]);
}

#[test]
fn results_of_another_version_of_the_input_are_not_reused() {
    let mut changed = ledger(11, 1);
    changed.replace_maps(run_maps(&mut ledger(12, 1), 1));
    assert_eq!(start_all(&mut changed).len(), 3);

    let (mut earlier, mut same, mut changed) = (ledger(12, 0), ledger(12, 0), ledger(11, 0));
    let first = earlier.start_next().unwrap();
    let part = finish_part(&mut earlier, &first);
    same.add_part(part.clone());
    changed.add_part(part);
    assert_eq!((start_all(&mut same).len(), start_all(&mut changed).len()), (2, 3));
}
