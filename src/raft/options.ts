/** Defaults for a member's options. */
import { type CoreConfig, coreDefaults } from './core/config.ts';
import type { RaftNodeOptions } from './types.ts';

/** All options except those that only affect startup. */
export type ResolvedOptions = Required<Omit<RaftNodeOptions, 'bootstrap' | 'join' | 'forceNewCluster'>>;

const MEBIBYTE = 1024 * 1024;

/** The default options. */
export const raftLimits = {
  tickMs: 100,
  electionTicks: 10,
  snapshotEntries: 10_000,
  snapshotBytes: 64 * MEBIBYTE,
  snapshotKeepEntries: 5_000,
  snapshotKeepBytes: 32 * MEBIBYTE,
  snapshotIntervalMs: 5_000,
  maxEntryBytes: 1.5 * MEBIBYTE,
  maxUncommittedBytes: 64 * MEBIBYTE,
  promotionLagEntries: 1_000,
  /** Bytes of entries applied per iteration; more would delay heartbeats. */
  maxApplyBytes: MEBIBYTE,
} as const;

/**
 * Heartbeats per election timeout. They are most of an idle leader's work, and three suffice because TCP retransmits a
 * lost one in time.
 */
const HEARTBEATS_PER_TIMEOUT = 3;

export function resolveOptions(options: RaftNodeOptions): ResolvedOptions {
  return {
    storage: options.storage,
    memberId: options.memberId,
    tickMs: options.tickMs ?? raftLimits.tickMs,
    electionTicks: options.electionTicks ?? raftLimits.electionTicks,
    snapshotEntries: options.snapshotEntries ?? raftLimits.snapshotEntries,
    snapshotBytes: options.snapshotBytes ?? raftLimits.snapshotBytes,
    snapshotIntervalMs: options.snapshotIntervalMs ?? raftLimits.snapshotIntervalMs,
    snapshotKeepEntries: options.snapshotKeepEntries ?? raftLimits.snapshotKeepEntries,
    snapshotKeepBytes: options.snapshotKeepBytes ?? raftLimits.snapshotKeepBytes,
    maxEntryBytes: options.maxEntryBytes ?? raftLimits.maxEntryBytes,
    maxUncommittedBytes: options.maxUncommittedBytes ?? raftLimits.maxUncommittedBytes,
    maxMessageBytes: options.maxMessageBytes ?? coreDefaults.maxMessageBytes,
    maxInflightMessages: options.maxInflightMessages ?? coreDefaults.maxInflightMessages,
    promotionLagEntries: options.promotionLagEntries ?? raftLimits.promotionLagEntries,
  };
}

/** The core's configuration under these options; `applied` is the index of the snapshot it starts from. */
export function coreConfig(options: ResolvedOptions, applied: number): CoreConfig {
  return {
    ...coreDefaults,
    id: options.memberId,
    electionTicks: options.electionTicks,
    heartbeatTicks: Math.max(1, Math.floor(options.electionTicks / HEARTBEATS_PER_TIMEOUT)),
    applied,
    // A removed leader transfers leadership instead; see `transferWhenRemoved`.
    stepDownOnRemoval: false,
    maxMessageBytes: options.maxMessageBytes,
    maxInflightMessages: options.maxInflightMessages,
    maxUncommittedBytes: options.maxUncommittedBytes,
    maxApplyingBytes: raftLimits.maxApplyBytes,
  };
}
