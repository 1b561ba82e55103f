from django.apps import AppConfig
from django.core import checks

from .checks import check_sqlite


class WaybillConfig(AppConfig):
    name = "waybill.django"
    label = "waybill"

    def ready(self) -> None:
        checks.register(check_sqlite, "waybill")
