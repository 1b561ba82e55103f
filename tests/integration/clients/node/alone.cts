// install.test.mjs compiles and runs this in a project that has no other package.
import { postgresOutbox } from "waybill";
import { deliver } from "waybill/testing";

if (typeof deliver !== "function") throw new Error("waybill/testing has no deliver");

const event = { no: "E1", aggregate: ["ORDER", 1n], type: "ORDER_PAID", data: {}, topic: undefined } as const;
void postgresOutbox().append(() => 1, event).then(({ status }) => {
  if (status !== "inserted") throw new Error(status);
});
