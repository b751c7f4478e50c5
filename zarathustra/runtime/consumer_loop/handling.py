"""Processes one record for the consumer loop: runs its handler, then publishes, requeues or dead-letters."""

import asyncio
from collections import deque
from collections.abc import AsyncIterator, Callable, Coroutine, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass
from random import Random
from typing import Any, Final

from zarathustra.bus.dead_letters import build_dead_letter, build_retry, parse_retry_record
from zarathustra.bus.port import Producer
from zarathustra.bus.records import Delivery, Record
from zarathustra.bus.topics import group_topics
from zarathustra.core.backoff import Backoff
from zarathustra.core.errors import Invalid, Retry, TooEarly, Unknown
from zarathustra.core.reasons import Reason
from zarathustra.runtime.consumer_loop.bounds import ConsumerLoopSettings
from zarathustra.runtime.consumer_loop.lanes import LaneKey, Lanes
from zarathustra.runtime.consumer_loop.observer import LoopObserver
from zarathustra.runtime.consumer_loop.routes import Route, no_lane
from zarathustra.runtime.rate_limits.dead_letters import DeadLetterQuota

# Resending is cheap, and the record may be a vote with a deadline, so it must follow soon after Kafka has recovered.
MAX_RESEND_DELAY_MS: Final = 30_000


@dataclass(frozen=True)
class Clock:
    """The consumer loop's injectable clock: the time in milliseconds since the epoch, and a sleep function."""

    now_ms: Callable[[], int]
    sleep: Callable[[float], Coroutine[Any, Any, None]]  # seconds


class MostlyInvalidError(Exception):
    """Most recent records were invalid, which suggests a bug in our parsing. The loop stops rather than drop them."""


class NotBegunError(Exception):
    """A record was skipped because its partition or the loop is shutting down. It will be delivered again."""


@dataclass(frozen=True)
class Job:
    """One attempt at handling a record. `delivery` is the original delivery, even for a requeued record."""

    delivery: Delivery
    attempt: int
    not_before_ms: int
    route: Route
    lane: LaneKey | None
    is_put_back: bool


class Handling:
    """Runs a record's handler and deals with its result or error. `ConsumerLoop` schedules records and commits."""

    def __init__(
        self,
        producer: Producer,
        routes: dict[str, Route],
        settings: ConsumerLoopSettings,
        *,
        clock: Clock,
        random: Random,
        observer: LoopObserver,
    ) -> None:
        self._producer = producer
        self._routes = routes
        self._settings = settings
        self._clock = clock
        self._random = random
        self._observer = observer
        self._topics = group_topics(settings.group)
        self._letters = DeadLetterQuota()
        self._recent = deque[bool](maxlen=settings.invalid_window)  # True: invalid
        self.lanes = Lanes(clock.now_ms, patience_ms=settings.max_delay_ms)

    async def open(self, delivery: Delivery) -> Job | None:
        """Return the job for a delivery.

        An oversized or malformed one is dead-lettered instead, and None is returned.
        """
        try:
            job = self._build_job(delivery)
        except Invalid as error:
            await self._dead_letter(delivery, error, attempt=1, route=self._routes.get(delivery.record.topic))
            return None
        return job

    @asynccontextmanager
    async def in_turn(self, job: Job, closing: asyncio.Event) -> AsyncIterator[None]:
        """Context manager that waits for a record's retry delay, and for earlier records that must precede it.

        Setting `closing` cuts the delay short.
        """
        lane = job.lane
        if lane is None:
            await self._wait_until(job.not_before_ms, closing)
            yield
            return
        # A requeued record takes the lane's lock before its delay, so that later records wait behind it.
        async with self.lanes.get_lock(lane, is_put_back=job.is_put_back):
            await self._wait_until(job.not_before_ms, closing)
            yield

    async def attempt(self, job: Job) -> None:
        """Handle a record, and return once Kafka has acknowledged everything that this produced.

        Raises MostlyInvalidError, and any handler error other than Retry and Invalid, since that is a bug.
        """
        due_ms = None if job.lane is None else self.lanes.find_earlier(job.lane, job.delivery)
        if due_ms is not None:
            error = TooEarly(Reason.EARLIER_RECORD_WAITS, "an earlier record of the lane was requeued")
            await self._requeue(job, error, attempt=job.attempt, not_before_ms=due_ms)
            return
        try:
            with self._observer.around(job.delivery):
                produced = await job.route.handle(job.delivery)
                await self._publish(produced)
        except TooEarly as error:
            not_before_ms = self._clock.now_ms() + self._compute_delay_ms(1)
            await self._requeue(job, error, attempt=job.attempt, not_before_ms=not_before_ms)
        except Retry as error:
            await self._requeue_or_give_up(job, error)
        except Unknown as error:
            if job.route.has_foreign_writers:
                await self._dead_letter(job.delivery, error, attempt=job.attempt, route=job.route)
            else:  # during a rolling upgrade or after a rollback, most records may be from a newer release
                self._observer.on_dropped(job.delivery, error.reason)
        except Invalid as error:
            await self._dead_letter(job.delivery, error, attempt=job.attempt, route=job.route)
        else:
            self._observer.on_handled(job.delivery, len(produced))
            self._track_invalid_share(job.route, is_invalid=False)

    def _build_job(self, delivery: Delivery) -> Job:
        """Build the job for a delivery. Raises Invalid if the record is oversized or has malformed retry headers."""
        size = delivery.record.count_bytes()
        if delivery.record.topic == self._topics.retry:
            put_back = parse_retry_record(delivery)
            route = self._routes.get(put_back.delivery.record.topic, _OF_LATER_RELEASES)
            lane = _find_lane(route, put_back.delivery)
            return Job(put_back.delivery, put_back.attempt, put_back.not_before_ms, route, lane, is_put_back=True)

        if size > self._settings.max_record_bytes:
            raise Invalid(Reason.OVERSIZE, "record", size=size, limit=self._settings.max_record_bytes)
        route = self._routes[delivery.record.topic]
        return Job(delivery, 1, 0, route, _find_lane(route, delivery), is_put_back=False)

    async def _wait_until(self, time_ms: int, closing: asyncio.Event) -> None:
        delay_ms = min(time_ms - self._clock.now_ms(), self._settings.max_delay_ms)
        if delay_ms > 0:
            await wait_for_first(self._clock.sleep(delay_ms / 1000), closing.wait())

    async def _requeue_or_give_up(self, job: Job, error: Retry) -> None:
        if job.attempt >= self._settings.max_attempts:
            letter = build_dead_letter(
                job.delivery,
                error,
                topic=self._topics.dead_letters,
                attempt=job.attempt,
                reason=Reason.TOO_MANY_FAILURES,
            )
            await self._publish([letter])
            self._observer.on_dead_lettered(job.delivery, Reason.TOO_MANY_FAILURES, error)
            return
        not_before_ms = self._clock.now_ms() + self._compute_delay_ms(job.attempt)
        await self._requeue(job, error, attempt=job.attempt + 1, not_before_ms=not_before_ms)

    async def _requeue(self, job: Job, error: Retry, *, attempt: int, not_before_ms: int) -> None:
        record = build_retry(
            job.delivery, error, topic=self._topics.retry, attempt=attempt, not_before_ms=not_before_ms
        )
        if job.lane is not None:
            self.lanes.announce(job.lane, job.delivery, not_before_ms)
        await self._publish([record])
        self._observer.on_retried(job.delivery, error, job.attempt)

    async def _dead_letter(self, delivery: Delivery, error: Invalid, *, attempt: int, route: Route | None) -> None:
        is_foreign = route is not None and route.has_foreign_writers
        if is_foreign and not self._letters.admit(delivery.record, self._clock.now_ms()):
            self._observer.on_dropped(delivery, error.reason)
            return
        letter = build_dead_letter(delivery, error, topic=self._topics.dead_letters, attempt=attempt)
        await self._publish([letter])
        self._observer.on_dead_lettered(delivery, error.reason, error)
        if route is not None:
            self._track_invalid_share(route, is_invalid=True)

    async def _publish(self, records: Sequence[Record]) -> None:
        """Send records, retrying with backoff until they are acknowledged. The handler is not run again."""
        backoff = Backoff(self._settings.first_delay_ms, min(self._settings.max_delay_ms, MAX_RESEND_DELAY_MS))
        tries = 0
        while records:
            try:
                await self._producer.send(records)
            except Retry as error:
                tries += 1
                self._observer.on_bus_error(error)
                await self._clock.sleep(round(backoff.compute_delay(tries, self._random)) / 1000)
            else:
                return

    def _compute_delay_ms(self, attempt: int) -> int:
        """Return an exponential backoff delay, with jitter so that replicas do not retry at the same time."""
        backoff = Backoff(self._settings.first_delay_ms, self._settings.max_delay_ms)
        return round(backoff.compute_delay(attempt, self._random))

    def _track_invalid_share(self, route: Route, *, is_invalid: bool) -> None:
        """Track the share of invalid records, and raise MostlyInvalidError if it is too high.

        Ignores untrusted topics.
        """
        if route.has_foreign_writers:
            return

        self._recent.append(is_invalid)
        count, invalid = len(self._recent), sum(self._recent)
        if count >= self._settings.invalid_minimum and invalid * 100 > count * self._settings.invalid_percent:
            raise MostlyInvalidError(f"{invalid} of the last {count} records are invalid")


async def _requeue_for_newer_release(delivery: Delivery) -> Sequence[Record]:
    """Requeue a record from a topic that this release has no handler for, so that a newer replica can handle it."""
    raise Retry(Reason.UNKNOWN_TYPE, "no handler for topic", topic=delivery.record.topic)


_OF_LATER_RELEASES = Route(_requeue_for_newer_release, no_lane)


def _find_lane(route: Route, delivery: Delivery) -> LaneKey | None:
    lane = route.lane(delivery)
    return None if lane is None else (delivery.record.topic, lane)


async def wait_for_first(
    *waits: Coroutine[Any, Any, Any] | asyncio.Future[Any], timeout_s: float | None = None
) -> None:
    """Return when one of `waits` has ended, even with an error, or after `timeout_s`. Cancel the others."""
    futures = {asyncio.ensure_future(wait) for wait in waits}
    try:
        await asyncio.wait(futures, timeout=timeout_s, return_when=asyncio.FIRST_COMPLETED)
    finally:
        for future in futures:
            future.cancel()
