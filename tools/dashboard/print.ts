/** Prints the dashboard's files as one JSON object: for the npm package, and for a checkout when it first serves them. */
import { bundleDashboard, bundleText } from './bundle.ts';

process.stdout.write(bundleText(await bundleDashboard()));
