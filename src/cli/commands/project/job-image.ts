/** Builds the image of a `compose run` where the stack's last build would be other code than the job's files (ADR 173). */
import { buildImages, mayBuild } from '../../../projects/builds.ts';
import { partOf, type ProjectPlan, type Selection } from '../../../projects/load.ts';
import type { ProjectPorts } from '../../../projects/ports.ts';
import { planIfLoadable } from './declared.ts';

/**
 * The project, in which only the job's service has a new image.
 * @param isCheckout there, `up` has built every service but those of profiles.
 */
export async function withJobImage(
  ports: ProjectPorts,
  { plan, names, input, files }: Selection,
  isCheckout: boolean,
): Promise<ProjectPlan> {
  const [name = ''] = names;
  const part = partOf(plan, names);
  if (part.builds.length === 0) return plan;
  if (isCheckout) {
    const plain = await planIfLoadable({ files, input: { ...input, profiles: [] } });
    if (plain?.disabledServices.includes(name) !== true) return plan;
  }
  if (!(await mayBuild(ports.api, plan.name))) {
    ports.report('warning', `you may not build, so ${name} does not run the code of your files`);
    return plan;
  }
  const { services } = await buildImages(ports, part);
  return {
    ...plan,
    services: plan.services.map((spec) => services.find((one) => one.name === spec.name) ?? spec),
  };
}
