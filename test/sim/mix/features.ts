/** The subset of settings and actions that one seed uses. */
import type { Dice, Draws } from '../draws.ts';
import {
  type ServiceKind,
  serviceKinds,
  type ServiceSetting,
  serviceSettings,
  controllerSettings,
  dataSettings,
  themeSettings,
} from './service-settings.ts';
import { dataActionNames } from './data-actions.ts';

/** Only a theme draws these. */
const themeActions: readonly ActionName[] = [
  'stopAndStart',
  'pressure',
  'signalTask',
  'pauseTask',
  'sicken',
  'upOne',
  'replaceIngress',
  'repeatUpdate',
  'pushProject',
  'stackRestore',
  'setDefault',
  'moveTarget',
  'addTargetAgain',
  'reboot',
  'crash',
  'restoreElsewhere',
  'inspectBackup',
  'rename',
];

const actionNames = [
  'update',
  'reconfigure',
  'scale',
  'bounce',
  'stopAndStart',
  'rollback',
  'revert',
  'promote',
  'runJob',
  'removeTask',
  'restartTask',
  'signalTask',
  'pauseTask',
  'sicken',
  'upOne',
  'remove',
  'recreate',
  'deploy',
  'stackRollback',
  'stackRemove',
  'push',
  'quota',
  'rotateFile',
  'label',
  'taint',
  'drain',
  'pause',
  'removeNode',
  'abandon',
  'pruneVolume',
  'stopDaemon',
  'stopEngine',
  'pressure',
  'cluster',
  'up',
  'oneOff',
  'removeVolume',
  'rejoin',
  'shareImage',
  'evacuate',
  'pin',
  'replaceIngress',
  'repeatUpdate',
  'pushProject',
  'reboot',
  'crash',
  'rename',
  ...dataActionNames,
] as const;
export type ActionName = (typeof actionNames)[number];

export type Feature = ServiceKind | ServiceSetting | ActionName;

export interface Features {
  /** Those that are used more often than the others. */
  readonly theme: readonly Feature[];
  readonly kinds: readonly ServiceKind[];
  readonly settings: readonly ServiceSetting[];
  readonly actions: readonly ActionName[];
}

/** Features that put a promise to the test only together, which a uniform subset would seldom hold. */
const themes: readonly (readonly Feature[])[] = [
  ['fence', 'constraint', 'label', 'taint'],
  ['fence', 'startFirst', 'surge', 'canary', 'update', 'promote'],
  ['fence', 'slotVolume', 'bounce', 'recreate', 'stopDaemon', 'removeNode'],
  ['fence', 'rebalance', 'budget', 'drain', 'pause', 'scale'],
  ['identity', 'slotVolume', 'bounce', 'recreate', 'stopDaemon', 'cluster'],
  ['volume', 'slotVolume', 'volumeAffinity', 'removeNode', 'abandon', 'pruneVolume', 'stopEngine', 'rejoin'],
  ['budget', 'shares', 'drain'],
  ['budget', 'rebalance', 'taint', 'drain'],
  ['budget', 'priority', 'reservations', 'bounce', 'recreate'],
  ['secret', 'config', 'platform', 'autoRollback', 'rotateFile', 'rollback', 'reconfigure'],
  ['canary', 'secret', 'promote', 'revert', 'deploy', 'stackRollback', 'push', 'rotateFile'],
  ['quota', 'limits', 'autoscale', 'canary', 'scale', 'rollback', 'deploy'],
  ['network', 'hostname', 'job', 'gang', 'selector', 'runJob'],
  [],
  [
    'oneShot',
    'dependency',
    'slowStart',
    'up',
    'stackRollback',
    'drain',
    'removeNode',
    'rejoin',
    'shareImage',
  ],
  ['oneOff', 'projectNetwork', 'priority', 'volume', 'drain', 'stopDaemon'],
  ['soleReplica', 'startFirst', 'update', 'rollback', 'bounce', 'drain', 'stopDaemon', 'stopEngine'],
  ['restartTask', 'anonymousVolume', 'bundle', 'volume', 'removeVolume', 'up', 'rollback', 'drain', 'rejoin'],
];

/** For a recovery from an old state: exclusive tasks that start and move in the time that is lost. */
const recoveryThemes: typeof themes = [
  ['fence', 'scale', 'bounce', 'drain'],
  ['identity', 'slotVolume', 'scale', 'bounce', 'drain'],
];

const dataThemes: typeof themes = [
  ['volume', 'slotVolume', 'volumeAffinity', 'move', 'cancel', 'evacuate', 'bounce'],
  ['slotVolume', 'shares', 'budget', 'job', 'move', 'evacuate', 'pause'],
  ['backup', 'backUp', 'verify', 'restore', 'move', 'loseOwner'],
  ['backup', 'backUp', 'restore', 'removeNode', 'abandon', 'pruneVolume', 'removeVolume'],
  ['copies', 'loseOwner', 'move', 'rejoin'],
  ['directory', 'backUp', 'restore', 'move', 'rollback', 'evacuate'],
  ['copies', 'identity', 'loseOwner', 'backUp', 'restore', 'removeNode'],
  ['backup', 'wipe', 'move', 'rollback', 'evacuate'],
  ['copies', 'wipe', 'move', 'rollback', 'drain'],
  ['backup', 'copies', 'wipe', 'loseCluster'],
  ['backup', 'slotVolume', 'loseCluster', 'rollback', 'drain'],
  ['backup', 'copies', 'dropLeftovers', 'loseRepository'],
  ['copies', 'restoreSnapshot', 'chooseOwner', 'bounce'],
  ['backup', 'slotVolume', 'restoreSnapshot', 'chooseOwner', 'rejoin'],
];
const dataFeatures: readonly string[] = [...Object.keys(dataSettings), ...dataActionNames, 'evacuate', 'pin'];
const controllerFeatures = [...Object.keys(controllerSettings), 'removeTask'] as readonly Feature[];

/** One theme, and a random subset of everything. */
export function drawFeatures(dice: Dice, draws: Draws): Features {
  const { movesData, hasPressure, hasControllers, hasObjects } = draws;
  const isRecovery = draws.survivorLagMs !== undefined;
  const drawn = draws.theme ?? dice.pick(movesData ? dataThemes : isRecovery ? recoveryThemes : themes) ?? [];
  const theme: readonly Feature[] = [
    ...drawn,
    ...(hasPressure ? (['pressure'] as const) : []),
    ...(hasControllers ? ([...controllerFeatures, 'job', 'schedule', 'runJob', 'surge'] as const) : []),
    ...(hasControllers || hasObjects ? (['rollback', 'drain'] as const) : []),
    ...(hasObjects ? (['taint', 'pause'] as const) : []),
  ];
  const isOffered = (feature: Feature): boolean =>
    (movesData || !dataFeatures.includes(feature)) &&
    !controllerFeatures.includes(feature) &&
    !(feature in themeSettings) &&
    !themeActions.some((one) => one === feature);
  const some = <T extends Feature>(all: readonly T[], permille: number): T[] =>
    all.filter(
      (feature) =>
        theme.includes(feature) || (isOffered(feature) && dice.chance(draws.theme ? 30 : permille)),
    );
  return {
    theme,
    kinds: some(Object.keys(serviceKinds) as ServiceKind[], 300),
    settings: some(Object.keys(serviceSettings) as ServiceSetting[], dice.oneOf(50, 150, 400)),
    actions: some(actionNames, dice.oneOf(150, 300, 700)),
  };
}
