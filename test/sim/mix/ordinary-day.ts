/**
 * An ordinary day: a project that fits on any node, and what a small team does to it. Random settings seldom
 * give a service that runs for long, so half of the mix's seeds use these instead.
 */
import { VIRTUAL_IP_LABEL } from '../../../src/model/network/lasting-addresses.ts';
import type { ServiceSpec } from '../../../src/model/spec.ts';
import { PROJECT_LABEL } from '../../../src/model/stack/project.ts';
import { Dice, type Draws, type FaultKind, healthyNetwork, variedDraws } from '../draws.ts';
import { SLOW_STOP } from '../world/runtime.ts';
import type { ActionName, Features } from './features.ts';
import type { Patch, Recipe } from './recipe.ts';
import { newRecipe, PROJECT_NETWORK, type ServiceSetting, STACK, TARGET } from './service-settings.ts';

export const DATABASE = `${STACK}_a`;
const WEB = `${STACK}_b`;

/** The overrides for a seed of the mix. Odd seeds are ordinary days. */
export function mixDraws(seed: number): Partial<Draws> {
  return seed % 2 === 1 ? ordinaryDraws(seed) : variedDraws(seed / 2);
}

/** Faults are rare and ticks are slow, so that the events last for some minutes. */
function ordinaryDraws(seed: number): Partial<Draws> {
  const dice = new Dice(seed ^ 0x1b873593);
  const faults: readonly FaultKind[] = ['restart-worker', 'crash-manager', 'break-connections', 'task-dies'];
  return {
    isOrdinary: true,
    managers: dice.chance(150) ? 3 : 1,
    workers: dice.between(1, 2),
    managersWork: true,
    lateManagersMs: 0,
    raft: { ...variedDraws(seed).raft, tickMs: 500 },
    ballastBytes: 0,
    heartbeatMs: 2_000,
    heartbeatsPerSecond: 100,
    network: healthyNetwork,
    runtimeFailure: 0,
    badClocks: false,
    movesData: true,
    workloadEveryMs: dice.oneOf(4_000, 8_000),
    faultEveryMs: 20_000,
    faults: new Set(faults.filter(() => dice.chance(250))),
  };
}

/** Each day favours one kind of work. Otherwise a reboot or a restore would cut most slow updates short. */
const THEMES: readonly (readonly ActionName[])[] = [
  ['update', 'up', 'rename'],
  ['reboot', 'reboot', 'reboot', 'crash'],
  ['restoreElsewhere', 'inspectBackup', 'drain'],
];

/** None of the settings keeps a task off a node. */
export function ordinaryFeatures(dice: Dice): Features {
  const rare = ['scale', 'rollback', 'stopAndStart', 'restartTask', 'restore', 'move', 'evacuate'] as const;
  const theme = dice.pick(THEMES) ?? [];
  return {
    theme,
    kinds: [],
    settings: ['secret', 'config', 'hooks', 'autoRollback'],
    actions: [...theme, ...new Set(THEMES.flat()), ...rare],
  };
}

/**
 * A slow database stops for longer than the minute that a replacement waits for a task without data. It has
 * no lasting address, because the wait for that would hide the wait for its volume.
 */
function database(isSlow: boolean): Patch<ServiceSpec> {
  const source = `${DATABASE}-data`;
  return {
    labels: isSlow ? { [VIRTUAL_IP_LABEL]: 'true' } : {},
    mode: { replicas: 1 },
    volumePolicies: [{ source, backup: { to: TARGET.id, keep: { last: 1 } } }],
    task: {
      container: {
        env: [SLOW_STOP],
        mounts: [{ type: 'volume', source, target: '/data' }],
        stopGraceMs: isSlow ? 70_000 : 10_000,
      },
      placement: { volumeAffinity: 'required' },
    },
  };
}

/** The recipe of the database, of the web server in front of it, or of a background service. */
export function ordinaryRecipe(dice: Dice, name: string, { theme }: Features): Recipe<ServiceSpec> {
  const ofRole: Readonly<Record<string, readonly ServiceSetting[]>> = {
    [DATABASE]: ['healthCheck'],
    [WEB]: ['healthCheck', 'safeUpdate', 'servers'],
  };
  const recipe = newRecipe(dice, { name, other: DATABASE }, 'replicated', ofRole[name] ?? []);
  // The day begins with a version that works.
  recipe.set('version', { task: { container: { command: ['run'] } } });
  recipe.set('project', {
    labels: { [PROJECT_LABEL]: 'true' },
    mode: { replicas: dice.between(1, 2) },
    task: {
      networks: [{ target: PROJECT_NETWORK }],
      restart: dice.chance(name in ofRole ? 250 : 750) ? { condition: 'on-failure', maxAttempts: 1 } : {},
    },
  });
  if (name === DATABASE) recipe.set('database', database(dice.chance(theme.includes('update') ? 900 : 100)));
  if (name === WEB)
    recipe.set('dependency', {
      dependsOn: [{ service: DATABASE, condition: 'healthy', required: true, restart: dice.chance(250) }],
    });
  return recipe;
}
