/** The guard of `--follow` against replacing another environment or application (ADR 174). */
import { compact } from '../../../base/compact.ts';
import type { ApiParams } from '../../../model/api.ts';
import type { ValuesComparison } from '../../../model/follow/values.ts';
import type { StackView } from '../../../model/stack/api.ts';
import {
  compareSides,
  followedSide,
  KEPT_VALUES,
  OTHER_DIRECTORY,
  type Side,
} from '../../../model/stack/environment-guard.ts';
import type { Project } from '../../../projects/find.ts';
import { clusterSupports } from '../../../projects/level.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { planIfLoadable } from '../project/declared.ts';
import { changedPasswords } from '../stack/changed-passwords.ts';
import type { DeployOptions } from '../stack/deploy-options.ts';
import { formerOriginOf } from '../stack/former-origin.ts';
import { guardDeployment, type Intent } from '../stack/guard.ts';

/** Where `up --follow` has its values from. */
interface Sender {
  readonly directory: string;
  /** The files that it sends, and the variables from files that look like passwords. */
  readonly passwords: readonly string[];
  /** Set if these are the stack's first kept values. */
  readonly project?: Project;
}

interface ByFollowing extends Intent {
  readonly following: Pick<ApiParams<'source.follow'>, 'stack' | 'spec' | 'values'>;
  readonly deployed: StackView | undefined;
  readonly values?: ValuesComparison;
  readonly sender?: Sender;
}

export async function guardFollowing(
  cli: CliEnv,
  api: ApiConnection,
  byFollowing: ByFollowing,
  options: DeployOptions,
): Promise<void> {
  const { following, values } = byFollowing;
  const deployed = await deployedSide(api, byFollowing);
  if (deployed === undefined) return;
  const { valueFiles = [] } = following.values ?? {};
  const next = { ...followedSide(following.spec), ...(valueFiles.length > 0 && { valueFiles }) };
  const compared = compareSides(deployed, next);
  const ofClone = await replacedByClone(api, byFollowing, deployed);
  const isClone = compared.differences.length === 0 && ofClone.length > 0;
  const replaced = isClone ? ofClone : [...new Set([...(values?.replaced ?? []), ...ofClone])];
  await guardDeployment(
    cli,
    {
      ...byFollowing,
      stack: following.stack,
      comparison: isClone
        ? {
            ...compared,
            differences: [(values?.valueDirectory ?? deployed.directory) ? OTHER_DIRECTORY : KEPT_VALUES],
          }
        : compared,
      showsDiff: false,
      preview: async () => (await api.call('source.follow', { ...following, dryRun: true })).changes,
      replaced: () => Promise.resolve(replaced),
    },
    options,
  );
}

/** The passwords that this directory's files would replace, unless the stack is known to have its own from here. */
async function replacedByClone(
  api: ApiConnection,
  { following: { stack }, values, sender }: ByFollowing,
  deployed: Side,
): Promise<readonly string[]> {
  // Earlier managers count each value that is sent as replaced.
  if (sender === undefined || !(await clusterSupports(api, 'followedValues'))) return [];
  const { directory, passwords, project } = sender;
  if (project === undefined)
    return values?.valueDirectory === directory
      ? []
      : passwords.filter((name) => values?.replaced.includes(name));
  if (deployed.directory === undefined || deployed.directory === directory) return [];
  // A stack that was deployed by hand has its passwords in its services.
  const services = (await api.call('service.list', { stack })).map(({ spec }) => spec);
  const planned = (await planIfLoadable(project))?.services ?? [];
  const changed = await changedPasswords(project, planned, {
    services,
    former: await formerOriginOf(api, stack),
  });
  return passwords.filter((name) => changed.includes(name));
}

async function deployedSide(
  api: ApiConnection,
  { following, deployed, values }: ByFollowing,
): Promise<Side | undefined> {
  const { source, deployedFrom } = deployed ?? {};
  const valueFiles = compact({ valueFiles: values?.valueFiles });
  if (source !== undefined) return { ...followedSide(source.spec), ...valueFiles };
  // After `down` and `stack unfollow`, the values still belong to the data.
  if (values?.followed !== undefined) return { ...values.followed, ...valueFiles, isFollowed: true };
  if (deployedFrom !== undefined) return { ...deployedFrom, isFollowed: false };
  const former = following.spec.project && (await formerOriginOf(api, following.stack));
  return former && { ...former, ...former.followed, isFollowed: former.followed !== undefined };
}
