// Posts events to the URL in its argument as the package cloudevents does, in binary and in structured mode.
import { CloudEvent, HTTP } from "cloudevents";

const events = {
  text: { subject: "sale/50% off", data: "hello" },
  bytes: { subject: "city/München", data: Buffer.from([8, 150, 1]) },
  json: { eventversion: "1.0", aggregateid: 17, data: { cents: 5 } },
  none: {},
};
for (const mode of ["binary", "structured"])
  for (const [id, more] of Object.entries(events)) {
    const message = HTTP[mode](new CloudEvent({ id, source: `/${mode}`, type: "changed", ...more }));
    const response = await fetch(process.argv[2], { method: "POST", ...message });
    if (response.status !== 201) throw new Error(`${mode} ${id}: ${await response.text()}`);
  }
