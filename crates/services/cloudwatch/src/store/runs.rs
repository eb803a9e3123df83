//! Flushes, merges and reads runs. A run is an immutable block of points: one hour at one-minute resolution, or one day
//! rolled up to five minutes or one hour.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;
use levada_broker::RouteError;

use crate::limits::{
    CACHED_DIRECTORIES_MAX, DAY, HOUR, LOG_APPEND_BYTES, RETENTION_1H_DAYS, RETENTION_1M_DAYS,
    RETENTION_5M_DAYS, RUNS_PER_HOUR_MAX, SERIES_PER_CHUNK,
};
use crate::point::Point;
use crate::store::head::{FrozenHour, Index, Level, SortedRun, minute_of};
use crate::store::logs::Log;
use crate::store::owner::{INDEX_CHECKPOINT_KEY, INDEX_CHECKPOINT_NAME, Owner, Periods, State};
use crate::store::packed::PackedSeries;
use crate::store::records::{self, Chunk, Directory, StoredPoint};

/// Minutes to wait after the end of an hour before flushing it.
const FLUSH_DELAY_MINUTES: u64 = 2;

/// The chunks that one read has loaded, by log position.
#[derive(Default)]
pub(crate) struct ChunkCache {
    cached: BTreeMap<(Level, u64), Arc<Chunk>>,
    pub(crate) bytes: usize,
    bytes_max: usize,
}

impl ChunkCache {
    pub(crate) fn new(bytes_max: usize) -> Self {
        Self {
            bytes_max,
            ..Self::default()
        }
    }

    fn insert(&mut self, key: (Level, u64), chunk: Arc<Chunk>) {
        if self.bytes > self.bytes_max {
            *self = Self::new(self.bytes_max);
        }
        let points = chunk
            .points
            .iter()
            .filter_map(|stored| stored.point.as_ref());
        self.bytes += points.map(Point::memory_bytes).sum::<usize>();
        self.cached.insert(key, chunk);
    }
}

#[derive(Default)]
pub(crate) struct DirectoryCache(Mutex<BTreeMap<(Level, u64), Arc<Directory>>>);

impl Level {
    /// The minutes that one block of points covers at this resolution.
    const fn span_minutes(self) -> u64 {
        match self {
            Self::Minutes => HOUR,
            Self::Fives | Self::Hours => DAY,
        }
    }

    /// Minutes per point.
    const fn step_minutes(self) -> u64 {
        match self {
            Self::Minutes => 1,
            Self::Fives => 5,
            Self::Hours => HOUR,
        }
    }

    const fn retention_days(self) -> u64 {
        match self {
            Self::Minutes => RETENTION_1M_DAYS,
            Self::Fives => RETENTION_5M_DAYS,
            Self::Hours => RETENTION_1H_DAYS,
        }
    }
}

/// The blocks of points that overlap a time range, at the finest resolution available for each day.
fn finest_runs(runs: &[SortedRun], minutes: &std::ops::Range<u64>) -> Vec<SortedRun> {
    let overlaps = |run: &&SortedRun| {
        run.start < minutes.end && run.start + run.level.span_minutes() > minutes.start
    };
    let mut by_day: BTreeMap<u64, Level> = BTreeMap::new();
    for run in runs.iter().filter(overlaps) {
        let level = by_day.entry(run.start / DAY).or_insert(run.level);
        *level = run.level.min(*level);
    }
    let is_finest = |run: &&SortedRun| by_day.get(&(run.start / DAY)) == Some(&run.level);
    runs.iter()
        .filter(overlaps)
        .filter(is_finest)
        .copied()
        .collect()
}

/// The minutes of a block in which built-in metrics were sampled.
fn sampled(run: SortedRun, directory: &Directory) -> impl Iterator<Item = u64> {
    let hours = directory.sampled.iter().zip(0_u64..);
    let minutes = hours.flat_map(move |(bits, hour)| {
        let bits = *bits;
        (0..HOUR)
            .filter(move |minute| bits >> minute & 1 == 1)
            .map(move |minute| run.start + hour * HOUR + minute)
    });
    minutes.collect::<Vec<_>>().into_iter()
}

impl Owner {
    const fn log(&self, level: Level) -> &Log {
        match level {
            Level::Minutes => &self.logs.minutes,
            Level::Fives => &self.logs.fives,
            Level::Hours => &self.logs.hours,
        }
    }

    async fn directory(&self, run: SortedRun) -> Result<Arc<Directory>, RouteError> {
        let key = (run.level, run.directory);
        let lookup = |cache: &DirectoryCache| {
            let found = cache.0.lock().unwrap_or_else(PoisonError::into_inner);
            found.get(&key).cloned()
        };
        if let Some(found) = lookup(&self.directories) {
            return Ok(found);
        }
        let record = self.log(run.level).get(&self.broker, run.directory).await?;
        let directory = match record {
            Some(record) => Arc::new(records::unpack(&record)?),
            // The directory has expired, so the block of points reads as empty.
            None => Arc::default(),
        };
        let mut cache = self
            .directories
            .0
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        if cache.len() >= CACHED_DIRECTORIES_MAX {
            cache.pop_first();
        }
        cache.insert(key, Arc::clone(&directory));
        Ok(directory)
    }

    async fn chunk(
        &self,
        run: SortedRun,
        directory: &Directory,
        id: u32,
        chunks: &mut ChunkCache,
    ) -> Result<Arc<Chunk>, RouteError> {
        let Some(position) = directory.position(id) else {
            return Ok(Arc::default());
        };
        if let Some(chunk) = chunks.cached.get(&(run.level, position)) {
            return Ok(Arc::clone(chunk));
        }
        let record = self.log(run.level).get(&self.broker, position).await?;
        let read = match record {
            Some(record) => Arc::new(records::unpack(&record)?),
            None => Arc::default(),
        };
        chunks.insert((run.level, position), Arc::clone(&read));
        Ok(read)
    }

    /// Adds the flushed points of some series to `periods`.
    pub(crate) async fn read_runs(
        &self,
        runs: &[SortedRun],
        ids: &[u32],
        chunks: &mut ChunkCache,
        periods: &mut Periods,
    ) -> Result<(), RouteError> {
        for run in finest_runs(runs, &periods.minutes) {
            let directory = self.directory(run).await?;
            let mut seen = BTreeSet::new();
            for id in ids {
                let chunk = self.chunk(run, &directory, *id, chunks).await?;
                for stored in chunk.points.iter().filter(|stored| stored.id == *id) {
                    seen.insert(stored.minute);
                    periods.add(stored.minute, &stored.point.clone().unwrap_or_default());
                }
            }
            let step_minutes = run.level.step_minutes();
            let missing = sampled(run, &directory);
            let missing =
                missing.filter(|minute| !seen.contains(&(minute - minute % step_minutes)));
            periods.add_zeros(missing);
        }
        Ok(())
    }

    /// Flushes finished hours, rolls up finished days and expires old blocks of points.
    pub(crate) async fn compact(&self, now_ms: u64) -> Result<(), RouteError> {
        let result = self.try_compact(minute_of(now_ms)).await;
        if result.is_err() {
            // Drop the in-memory state. The reload recovers the hours that were being flushed from the journal.
            self.unload();
        }
        result
    }

    async fn try_compact(&self, minute: u64) -> Result<(), RouteError> {
        let guard = self.lock_journal().await?;
        let state = Arc::clone(&guard.state);
        let (today, open_from) = (
            minute / DAY,
            minute.saturating_sub(FLUSH_DELAY_MINUTES) / HOUR * HOUR,
        );
        let (mut index, names, hours) = {
            let mut head = state.head();
            if head.index.open_from >= open_from && !head.is_full(false, self.broker.memory()) {
                return Ok(());
            }
            let open_from = open_from.max(head.index.open_from);
            let is_new_day = head.index.names_day != today;
            if is_new_day {
                head.names.evict_idle(today);
            }
            let (names, hours) = (head.names.records(is_new_day), head.begin_flush(open_from));
            head.journal.retain(|(_, latest)| *latest >= open_from);
            let index = Index {
                journal: head
                    .journal
                    .first()
                    .map_or(head.journal_end, |first| first.0),
                late: head.journal_end,
                next_id: head.names.next_id,
                ..head.index.clone()
            };
            (index, names, hours)
        };
        drop(guard);
        if index.names_day != today {
            (index.names, index.names_day) = (self.logs.names.end(&self.broker).await?, today);
        }
        self.logs.names.put(&self.broker, names).await?;
        for hour in hours {
            index.runs.push(self.flush_hour(&hour).await?);
            self.merge_hour(&mut index.runs, hour.start).await?;
        }
        self.commit_index(&state, index.clone()).await?;
        for day in pending_rollups(&index.runs, open_from / DAY * DAY) {
            let rollups = self.roll_up(&state, &index.runs, day).await?;
            index
                .runs
                .retain(|run| run.level == Level::Minutes || run.start != day);
            index.runs.extend(rollups);
            self.commit_index(&state, index.clone()).await?;
        }
        // Expire whole days, because each day is read at one resolution.
        let count = index.runs.len();
        index
            .runs
            .retain(|run| run.start / DAY + run.level.retention_days() >= today);
        if index.runs.len() < count {
            self.commit_index(&state, index).await?;
        }
        Ok(())
    }

    async fn flush_hour(&self, hour: &FrozenHour) -> Result<SortedRun, RouteError> {
        let mut writer = Writer::new(self, Level::Minutes);
        let mut series = hour.points.series().peekable();
        while let Some((id, _)) = series.peek() {
            let number = id / SERIES_PER_CHUNK;
            let chunk =
                std::iter::from_fn(|| series.next_if(|(id, _)| id / SERIES_PER_CHUNK == number));
            writer.put(number, build_chunk(chunk)).await?;
        }
        writer.end(hour.start, vec![hour.sampled]).await
    }

    /// Merges an hour's blocks of points into one, if there are too many.
    async fn merge_hour(&self, runs: &mut Vec<SortedRun>, start: u64) -> Result<(), RouteError> {
        let is_of_hour = |run: &SortedRun| run.level == Level::Minutes && run.start == start;
        let parts: Vec<SortedRun> = runs.iter().copied().filter(is_of_hour).collect();
        if parts.len() <= RUNS_PER_HOUR_MAX {
            return Ok(());
        }
        let reader = Reader::open(self, parts).await?;
        let mut writer = Writer::new(self, Level::Minutes);
        for number in reader.chunk_numbers() {
            let mut series: BTreeMap<u32, PackedSeries> = BTreeMap::new();
            let add = |id, minute, point: &Point| {
                series.entry(id).or_default().add(minute, point);
            };
            reader.read(number, add).await?;
            let chunk = build_chunk(series.iter().map(|(id, packed)| (*id, packed)));
            writer.put(number, chunk).await?;
        }
        let merged = writer.end(start, vec![reader.sampled(start)]).await?;
        runs.retain(|run| !is_of_hour(run));
        runs.push(merged);
        Ok(())
    }

    /// Downsamples a day's hourly blocks to five-minute and one-hour resolution.
    async fn roll_up(
        &self,
        state: &State,
        runs: &[SortedRun],
        day: u64,
    ) -> Result<[SortedRun; 2], RouteError> {
        let is_of_day =
            |run: &SortedRun| run.level == Level::Minutes && run.start / DAY * DAY == day;
        let reader = Reader::open(self, runs.iter().copied().filter(is_of_day).collect()).await?;
        let hours = 0..DAY / HOUR;
        let sampled: Vec<u64> = hours
            .map(|hour| reader.sampled(day + hour * HOUR))
            .collect();
        let levels = [Level::Fives, Level::Hours];
        let mut writers = levels.map(|level| Writer::new(self, level));
        for number in reader.chunk_numbers() {
            let mut days: BTreeMap<u32, DayRollup> = BTreeMap::new();
            let add = |id, minute, point: &Point| {
                days.entry(id).or_default().add(day, minute, point);
            };
            reader.read(number, add).await?;
            {
                let head = state.head();
                for (_, packed) in days
                    .iter_mut()
                    .filter(|(id, _)| head.names.has_implicit_zeros(**id))
                {
                    packed.add_zeros(day, &sampled);
                }
            }
            for (index, writer) in writers.iter_mut().enumerate() {
                let series = days.iter().map(|(id, day)| (*id, &day.rollups[index]));
                writer.put(number, build_chunk(series)).await?;
            }
        }
        let [fives, hours] = writers;
        Ok([
            fives.end(day, sampled.clone()).await?,
            hours.end(day, sampled).await?,
        ])
    }

    async fn commit_index(&self, state: &State, index: Index) -> Result<(), RouteError> {
        let value = Bytes::from(serde_json::to_vec(&index).unwrap_or_default());
        let stored_index = state
            .stored_index
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone();
        if !self
            .broker
            .checkpoints()
            .set(
                INDEX_CHECKPOINT_KEY,
                INDEX_CHECKPOINT_NAME,
                value.clone(),
                stored_index,
            )
            .await?
        {
            // The conditional write failed, so another node has become the store's owner.
            return Err(RouteError::Unavailable);
        }
        *state
            .stored_index
            .lock()
            .unwrap_or_else(PoisonError::into_inner) = Some(value);
        state.head().finish_flush(index);
        Ok(())
    }
}

/// The past days to roll up. A day that later received points is rolled up again just before its minutes expire.
/// `runs` must be in write order.
fn pending_rollups(runs: &[SortedRun], today: u64) -> Vec<u64> {
    let (mut rollups, mut pending_rollups) = (BTreeSet::new(), BTreeSet::new());
    for run in runs {
        let day = run.start / DAY * DAY;
        if run.level == Level::Minutes {
            pending_rollups.insert(day);
        } else {
            rollups.insert(day);
            pending_rollups.remove(&day);
        }
    }
    let is_due = |day: &u64| {
        if rollups.contains(day) {
            day + RETENTION_1M_DAYS * DAY == today
        } else {
            *day < today
        }
    };
    pending_rollups.into_iter().filter(is_due).collect()
}

/// Reads several blocks of points chunk by chunk, because a day of all series does not fit in memory.
struct Reader<'a> {
    owner: &'a Owner,
    runs: Vec<(SortedRun, Arc<Directory>)>,
}

impl<'a> Reader<'a> {
    async fn open(owner: &'a Owner, selected: Vec<SortedRun>) -> Result<Self, RouteError> {
        let mut runs = Vec::with_capacity(selected.len());
        for run in selected {
            runs.push((run, owner.directory(run).await?));
        }
        Ok(Self { owner, runs })
    }

    fn chunk_numbers(&self) -> BTreeSet<u32> {
        let directories = self.runs.iter().map(|(_, directory)| directory);
        directories.flat_map(|of| of.chunk_numbers()).collect()
    }

    /// One bit per minute of an hour in which built-in metrics were sampled.
    fn sampled(&self, hour: u64) -> u64 {
        let of_hour = self.runs.iter().filter(|(run, _)| run.start == hour);
        let bits = of_hour.filter_map(|(_, directory)| directory.sampled.first());
        bits.fold(0, |all, bits| all | bits)
    }

    /// Visits each point of a chunk with its series id and minute.
    async fn read(
        &self,
        number: u32,
        mut visit: impl FnMut(u32, u64, &Point),
    ) -> Result<(), RouteError> {
        for (run, directory) in &self.runs {
            let once = &mut ChunkCache::default();
            let chunk = self
                .owner
                .chunk(*run, directory, number * SERIES_PER_CHUNK, once)
                .await?;
            for stored in chunk
                .points
                .iter()
                .filter(|stored| stored.id / SERIES_PER_CHUNK == number)
            {
                if let Some(point) = &stored.point {
                    visit(stored.id, stored.minute, point);
                }
            }
            // Yield explicitly: a day has thousands of chunks, each of which takes up to a millisecond.
            tokio::task::yield_now().await;
        }
        Ok(())
    }
}

/// Appends the chunks of one block of points to its log in batches.
struct Writer<'a> {
    owner: &'a Owner,
    level: Level,
    directory: Directory,
    records: Vec<Bytes>,
    bytes: usize,
}

impl<'a> Writer<'a> {
    fn new(owner: &'a Owner, level: Level) -> Self {
        Self {
            owner,
            level,
            directory: Directory {
                metrics: SERIES_PER_CHUNK,
                ..Directory::default()
            },
            records: Vec::new(),
            bytes: 0,
        }
    }

    async fn put(&mut self, number: u32, chunk: Chunk) -> Result<(), RouteError> {
        let record = records::pack(&chunk);
        self.directory.chunks.push(number);
        self.bytes += record.len();
        self.records.push(record);
        if self.bytes >= LOG_APPEND_BYTES {
            self.flush().await?;
        }
        Ok(())
    }

    async fn flush(&mut self) -> Result<(), RouteError> {
        let records = std::mem::take(&mut self.records);
        self.bytes = 0;
        let log = self.owner.log(self.level);
        let positions = log.put(&self.owner.broker, records).await?;
        self.directory.positions.extend(positions);
        Ok(())
    }

    async fn end(mut self, start: u64, sampled: Vec<u64>) -> Result<SortedRun, RouteError> {
        self.flush().await?;
        self.directory.sampled = sampled;
        let log = self.owner.log(self.level);
        let directory = vec![records::pack(&self.directory)];
        let put = log.put(&self.owner.broker, directory).await?;
        Ok(SortedRun {
            level: self.level,
            start,
            directory: put.first().copied().unwrap_or(0),
        })
    }
}

fn build_chunk<'a>(series: impl Iterator<Item = (u32, &'a PackedSeries)>) -> Chunk {
    let points = series.flat_map(|(id, packed)| {
        packed.points().map(move |(minute, point)| StoredPoint {
            id,
            minute,
            point: Some(point),
        })
    });
    Chunk {
        points: points.collect(),
    }
}

/// One day of a series, at five-minute and one-hour resolution.
#[derive(Default)]
struct DayRollup {
    rollups: [PackedSeries; 2],
    /// For each hour, one bit per minute that has a point.
    seen: [u64; 24],
}

impl DayRollup {
    fn add(&mut self, day: u64, minute: u64, point: &Point) {
        let hour = usize::try_from((minute - day) / HOUR).unwrap_or(0);
        if let Some(seen) = self.seen.get_mut(hour) {
            *seen |= 1 << (minute % HOUR);
        }
        self.sum(minute, point);
    }

    fn sum(&mut self, minute: u64, point: &Point) {
        for (packed, level) in self.rollups.iter_mut().zip([Level::Fives, Level::Hours]) {
            packed.add(minute - minute % level.step_minutes(), point);
        }
    }

    /// Materializes implicit zeros, so that they count in averages and minimums.
    fn add_zeros(&mut self, day: u64, sampled: &[u64]) {
        let step_minutes = Level::Fives.step_minutes();
        for ((hour, sampled), seen) in (0..).zip(sampled).zip(self.seen) {
            for start in (0..HOUR).step_by(usize::try_from(step_minutes).unwrap_or(1)) {
                let missing = (sampled & !seen) >> start & ((1 << step_minutes) - 1);
                if missing > 0 {
                    let zeros = Point::from_samples(0.0, f64::from(missing.count_ones()));
                    self.sum(day + hour * HOUR + start, &zeros);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests;
