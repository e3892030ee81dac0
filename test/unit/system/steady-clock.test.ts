import assert from 'node:assert/strict';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import type { Clock } from '../../../src/base/clock.ts';
import { JUMP_MIN_MS, JUMP_TRUSTED_AFTER_MS, timesOf } from '../../../src/base/steady-time.ts';
import {
  CLOCK_FILE,
  clockWarnings,
  keepSteadyTime,
  loadSteadyClock,
  steadyClock,
} from '../../../src/system/steady-clock.ts';
import { createCertificateAuthority, issueNodeCertificate } from '../../../src/pki/certificate-authority.ts';
import { generatePrivateKey } from '../../../src/pki/key-pair.ts';
import { verifyNodeCertificate } from '../../../src/pki/node-certificate.ts';
import { createSigningRequest } from '../../../src/pki/signing-request.ts';
import { sweep } from '../../../src/worker/runtime/docker/garbage-collector.ts';
import { ManualClock } from '../../support/fakes/manual-clock.ts';
import { recordingLogger } from '../../support/fixtures/manager.ts';

const DAY_MS = 86_400_000;
const START_MS = Date.UTC(2030, 0, 1);
const JUMPS_MS = [2 * DAY_MS, 80 * DAY_MS, 30 * 365 * DAY_MS, -10 * DAY_MS, -START_MS];

function setUp() {
  const real = new ManualClock(START_MS);
  const wrong = { byMs: 0 };
  const wall: Clock = {
    nowMs: () => real.nowMs() + wrong.byMs,
    monotonicMs: () => real.monotonicMs(),
    setTimer: (delayMs, callback) => real.setTimer(delayMs, callback),
  };
  return { real, wrong, wall, clock: steadyClock(wall) };
}

describe('the steady time', () => {
  it('follows small corrections', () => {
    const { wrong, clock } = setUp();
    wrong.byMs = -JUMP_MIN_MS;
    assert.equal(clock.steadyMs(), START_MS - JUMP_MIN_MS);
  });

  it('adopts a jump after a week, counted from the last large one', () => {
    const { real, wrong, clock } = setUp();
    for (const byMs of [80 * DAY_MS, 400 * DAY_MS]) {
      wrong.byMs = byMs;
      clock.steadyMs();
      real.advance(JUMP_TRUSTED_AFTER_MS - 1);
      assert.equal(clock.steadyMs(), real.nowMs());
    }
    real.advance(1);
    assert.equal(clock.steadyMs(), clock.nowMs());
  });

  it('continues after a restart, and from the wall clock if its file is damaged', async (t) => {
    const directory = await mkdtemp(join(tmpdir(), 'swarmd-clock-'));
    t.after(() => rm(directory, { recursive: true }));
    const { wrong, wall, clock } = setUp();
    await keepSteadyTime(directory, clock, recordingLogger([]), AbortSignal.abort());
    wrong.byMs = 80 * DAY_MS;
    assert.equal((await loadSteadyClock(directory, wall)).steadyMs(), START_MS);
    for (const text of [
      '',
      'null',
      '{"format":1}',
      '{"format":1,"steadyMs":1e99,"jumpMs":0,"jumpAgeMs":0}',
    ]) {
      await writeFile(join(directory, CLOCK_FILE), text);
      assert.equal((await loadSteadyClock(directory, wall)).steadyMs(), wall.nowMs(), text);
    }
  });
});

for (const byMs of JUMPS_MS) {
  describe(`a clock that jumps by ${Math.round(byMs / DAY_MS)} days`, () => {
    it('leaves the steady time alone, and is reported while it is behind', () => {
      const { real, wrong, clock } = setUp();
      wrong.byMs = byMs;
      real.advance(DAY_MS);
      assert.equal(clock.steadyMs(), real.nowMs());
      assert.equal(clockWarnings(clock).length, byMs < 0 ? 1 : 0);
      wrong.byMs = 0;
      assert.deepEqual(clock.state(), { steadyMs: real.nowMs(), jumpMs: 0, jumpAgeMs: 0 });
    });

    it('accepts the certificates of others, and signs ones that others accept', async () => {
      const { wrong, clock } = setUp();
      const authority = await createCertificateAuthority({ clusterId: 'cluster', nowMs: START_MS });
      const csrPem = await createSigningRequest(await generatePrivateKey());
      const who = { csrPem, nodeId: 'n1', role: 'worker', clusterId: 'cluster' } as const;
      const before = await issueNodeCertificate(authority, { ...who, ...timesOf(clock) });
      wrong.byMs = byMs;
      const during = await issueNodeCertificate(authority, { ...who, ...timesOf(clock) });
      assert.ok(before.ok && during.ok);
      assert.ok(verifyNodeCertificate(before.value, authority.certificatePem, timesOf(clock)).ok);
      for (const atMs of [START_MS, START_MS + 89 * DAY_MS])
        assert.ok(verifyNodeCertificate(during.value, authority.certificatePem, atMs).ok);
    });

    it('expires no unused volume, neither meanwhile nor afterwards', () => {
      const volume = { kind: 'volume', name: 'data', serviceId: 'gone', neededAt: START_MS } as const;
      const needs = { images: new Set<string>(), volumes: new Set<string>(), services: new Set<string>() };
      const keep = { imageMs: DAY_MS, volumeMs: DAY_MS };
      const { kept } = sweep([volume], needs, keep, START_MS + byMs, START_MS);
      assert.equal(sweep(kept, needs, keep, START_MS + 1).kept.length, 1);
    });
  });
}
